//! Renders the shop's two HTML pages: the account page and the 503 page.

const STYLE: &str = ":root { color-scheme: light dark; font: 1.1rem/1.5 system-ui, sans-serif }
main { max-width: 30rem; margin: 3rem auto; padding: 0 1rem; overflow-wrap: anywhere }
button { font: inherit; padding: .5rem 1.5rem }";

/// Renders a customer's account page, including the name of the server that `paid` was read from.
pub fn account(customer: &str, paid: i64, server: &str, is_naive: bool) -> String {
    let customer = customer.replace('&', "&amp;").replace('<', "&lt;");
    let read_path = if is_naive {
        "without a token, so a new payment may appear late. <a href=\"?\">Read with tokens</a>"
    } else {
        "with the token of the last payment, if there is one. <a href=\"?naive\">Read without tokens</a>"
    };
    document(&format!(
        "<h1>{customer} has paid <b>{paid}</b></h1>
<form method=\"post\"><button>Pay 10</button></form>
<p>Read from the <b>{server}</b> {read_path}</p>"
    ))
}

/// Renders the page for a 503 response.
pub fn retry_later() -> String {
    document("<h1>The shop is busy</h1>\n<p><a href=\"\">Try again</a> in a moment.</p>")
}

fn document(main: &str) -> String {
    format!(
        "<!doctype html>
<html lang=\"en\">
<meta charset=\"utf-8\">
<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">
<title>Shop</title>
<style>{STYLE}</style>
<main>
{main}
</main>
</html>
"
    )
}

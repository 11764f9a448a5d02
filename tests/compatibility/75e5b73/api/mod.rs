//! Programs written against 75e5b73: its examples, and uses of the items that it added. The code in its documentation is
//! the same as that of af32e6d.

mod additions;
mod consume;
mod sdk;
#[path = "shop/main.rs"]
mod shop;
#[path = "totals/main.rs"]
mod totals;
mod wallet;

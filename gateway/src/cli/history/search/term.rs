//! Searches for any id or text, as the console's Find box does.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use hookgate_api::ControlStore;
use hookgate_history::{Filter, Order, Page, Scan, SearchTerm};
use uuid::Uuid;

use crate::cli::admin_client::load_running_config;
use crate::cli::command_error::{CommandError, Result};
use crate::cli::history::access::History;
use crate::cli::history::parse_non_empty;

/// The arguments with an id or a text.
#[derive(Debug, clap::Args)]
pub(super) struct TermArgs {
    /// Only events with this id of any kind, or this ordering key; without such events, those with this text or of the tenant with this name or display name
    #[arg(long, value_name = "VALUE", value_parser = parse_non_empty, allow_hyphen_values = true, conflicts_with = "text")]
    find: Option<String>,
    /// Only events with this text in the body, the type or an id, in any letter case and however JSON escapes or spaces it
    #[arg(long, value_parser = parse_non_empty, allow_hyphen_values = true)]
    text: Option<String>,
}

/// Returns the display names that the console shows, so there are none without the API.
fn display_names(config: &Path) -> Result<BTreeMap<String, String>> {
    let (loaded, mut fetched) = load_running_config(config)?;
    let Some(api) = &loaded.settings.api else {
        return Ok(BTreeMap::new());
    };
    fetched.fetch_secrets(&loaded.settings, api.secrets());
    let (control, problems) = loaded.control(&fetched);
    let control = control.ok_or(CommandError::Config(problems))?;
    let store = ControlStore::open_existing(&control.location)?;
    Ok(control.display_names(store.as_ref())?)
}

/// Returns the newest events, and those whose payloads could not be searched. The API may return fewer than there are.
fn read_page(
    history: &mut History,
    filter: &Filter,
    paging: (Option<Uuid>, usize),
) -> Result<(Page, Scan)> {
    Ok(match history {
        History::Local(store) => {
            let (page, scan) = store.find(filter, Order::NewestFirst, paging, || false)?;
            (page, scan.unwrap_or_default())
        }
        History::Remote(api) => {
            let (page, payloads, scan) = api.search(filter, Order::NewestFirst, paging, false)?;
            let scan = Scan {
                damaged: payloads.damaged,
                without_body: scan.unwrap_or_default().without_body,
                ..Scan::default()
            };
            (page, scan)
        }
    })
}

impl TermArgs {
    /// Returns the newest `limit` events that match both these arguments and `filter`, however long that takes.
    pub fn search(
        &self,
        history: &mut History,
        filter: &Filter,
        (after, limit): (Option<Uuid>, usize),
        config: &Path,
        err: &mut dyn Write,
    ) -> Result<Page> {
        let Some(value) = self.find.as_ref().or(self.text.as_ref()) else {
            return history.search(filter, Order::NewestFirst, after, limit);
        };
        let mut term = SearchTerm {
            value: value.clone(),
            is_text: self.text.is_some(),
            ..SearchTerm::default()
        };
        if matches!(history, History::Local(_)) && term.can_name_tenant(filter) {
            match display_names(config) {
                Ok(names) => term.display_names = names,
                Err(error) => writeln!(
                    err,
                    "warning: the display names of the tenants are not searched: {error}"
                )?,
            }
        }
        let filter = Filter {
            term: Some(term),
            ..filter.clone()
        };
        let mut found = Page {
            next: after,
            ..Page::default()
        };
        let mut without_body = 0;
        loop {
            let (page, scan) =
                read_page(history, &filter, (found.next, limit - found.events.len()))?;
            without_body += scan.without_body;
            for delivery in scan.damaged {
                writeln!(
                    err,
                    "warning: the payload of delivery {delivery} is damaged, and was not searched"
                )?;
            }
            found.append(page);
            if found.next.is_none() || found.events.len() >= limit {
                if let Some(warning) = Scan::unstored_warning(without_body) {
                    writeln!(err, "warning: {warning}")?;
                }
                return Ok(found);
            }
        }
    }
}

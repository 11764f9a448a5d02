//! Drops some of a key's parked events. A parking store removes events only from the front of a key.

use super::{Change, Command, CommandKind, RelatedStores, Removals, Row};
use crate::event::Event;
use crate::parking::backlog::parked::ParkedScope;
use crate::parking::view::ParkedView;
use crate::parking::{EVENTS_PAGE, Parking, ParkingError};

/// Returns the number of a key's events that precede the first one that is not selected.
async fn count_leading(
    parking: &ParkedView<'_, impl Parking>,
    group: &str,
    is_selected: &impl Fn(&Event) -> bool,
) -> Result<u64, ParkingError> {
    let mut count = 0;
    let mut after = None;
    loop {
        let page = parking.events(group, after.as_deref(), EVENTS_PAGE).await?;
        let leading = page
            .iter()
            .take_while(|parked| is_selected(&parked.event))
            .count();
        count += leading as u64;
        if leading < page.len().max(EVENTS_PAGE) {
            return Ok(count);
        }
        after = page.last().map(|last| last.event.sequence.clone());
    }
}

impl Command {
    /// Runs a `drop` on only those events of each key that precede the first one that is not selected.
    #[doc(hidden)]
    pub async fn drop_leading(
        &self,
        parking: &impl Parking,
        related: &RelatedStores,
        is_selected: impl Fn(&Event) -> bool,
        now: u64,
    ) -> Result<(), ParkingError> {
        let list = Self {
            what: CommandKind::List,
            ..self.clone()
        };
        let view = ParkedView::new(parking, ParkedScope::Everything);
        for row in list.run(parking, now).await?.keys {
            let events = count_leading(&view, &row.key, &is_selected).await?;
            let mut change = Change::new(self, now);
            let mut removals = Removals::new(self, related);
            self.drop_events(&view, &Row { events, ..row }, &mut change, &mut removals)
                .await?;
            if !change.steps.is_empty() {
                view.change(&change).await?;
                removals.record(parking).await;
            }
        }
        Ok(())
    }
}

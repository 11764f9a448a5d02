//! The gateway's access to the identity of the parking store.

use hookgate_backlog::ParkingError;
use hookgate_migrate::parking::old_keys;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_parking::identity::CONTROL_SETTING;

use super::ParkingHandle;

impl std::ops::Deref for ParkingHandle {
    type Target = AnyParking;

    fn deref(&self) -> &AnyParking {
        &self.parking
    }
}

impl ParkingHandle {
    /// Opens any store without creating it. A file cannot be opened while its worker runs.
    pub async fn open_for_command(
        settings: &ParkingSettings,
        aws_proxy: Option<Proxy>,
        writes: bool,
    ) -> Result<Self, ParkingError> {
        let store = AnyParking::open_for_command(settings, aws_proxy, writes).await?;
        Ok(Self::new(store))
    }

    /// Opens a store only to `read` it. A worker that starts meanwhile waits for its file instead of failing.
    pub async fn inspect<T>(
        settings: &ParkingSettings,
        aws_proxy: Option<Proxy>,
        read: impl AsyncFnOnce(&Self) -> T,
    ) -> Result<T, ParkingError> {
        let read = async |store: AnyParking| read(&Self::new(store)).await;
        AnyParking::inspect(settings, aws_proxy, read).await
    }

    /// Returns the highest sequence number that a queue gave to a stored event, or `None` without events. This reads all keys.
    pub async fn last_sequence(&self) -> Result<Option<u128>, ParkingError> {
        let position = match self.parking.last_position().await {
            Err(error) if error.is_missing_store() => None,
            position => position?.max(old_keys::last_position(&self.parking).await?),
        };
        // A position in the provider's order does not begin with a digit.
        Ok(position.map(|position| {
            let digits = position.split(|c: char| !c.is_ascii_digit()).next();
            digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
        }))
    }

    /// Returns the recorded id of the control store. Fails if the table or schema does not exist.
    pub async fn control_id(&self) -> Result<Option<String>, ParkingError> {
        let mut settings = self.parking.backlog_store().overview().await?.settings;
        Ok(settings.remove(CONTROL_SETTING))
    }

    /// Replaces the recorded id of the control store.
    pub async fn set_control_id(&self, id: &str) -> Result<(), ParkingError> {
        self.parking
            .backlog_store()
            .put_setting(CONTROL_SETTING, id)
            .await
    }
}

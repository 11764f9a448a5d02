//! The keys of a source's `recover`.

#[cfg(feature = "api")]
use crate::schema::api::{NumberOrText, Secret};
use crate::schema::units::RequestRate;
use crate::secret::SecretRef;
use crate::units::Time;

settings! {
    /// [Asks GitHub or Stripe](../guides/failures.md#recovering-missed-webhooks) for the events that never arrived.
    #[derive(Debug)]
    pub struct RecoverTable {
        /// A reference to a GitHub token, a GitHub App's private key in PEM format, or a Stripe API key. Required.
        pub credential: Option<SecretRef>,
        api(Inherited, Secret, "A GitHub token, a GitHub App's private key in PEM format, or a Stripe API key. Required."),
        /// The webhook at the provider: `"repos/OWNER/REPOSITORY/hooks/ID"` or `"orgs/ORGANIZATION/hooks/ID"` at GitHub, or an
        /// endpoint's id such as `"we_123"` at Stripe. Required unless `app_id` is set.
        pub webhook: Option<String>,
        api(Inherited, String, "The webhook at the provider: `repos/OWNER/REPOSITORY/hooks/ID`, `orgs/ORGANIZATION/hooks/ID`, or Stripe's `we_` id."),
        /// A GitHub App's client id or app id, in place of `webhook`. Default: none.
        pub app_id: Option<String>,
        api(Inherited, String, "A GitHub App's client id or app id, in place of `webhook`."),
        /// The time between two runs, from `"1s"` to `"1d"`. Default `"5m"`, or `"15m"` for Stripe.
        pub every: Option<Time>,
        api(Inherited, String, "The time between two runs, such as `5m`."),
        /// The maximum number of requests per second to the provider, a rate such as `"30/m"`, or 0 for no limit. Default 1.
        pub max_per_second: Option<RequestRate>,
        api(Inherited, NumberOrText, "The maximum number of requests per second to the provider, a rate such as `30/m`, or 0 for no limit."),
        /// The URL of the provider's API, such as `"https://github.example.com/api/v3"` for GitHub Enterprise Server. Default: the
        /// provider's public API.
        pub api_url: Option<String>,
        api(Inherited, String, "The URL of the provider's API, such as that of GitHub Enterprise Server. Only an admin token may set it."),
        /// Whether `api_url` may have a loopback or private network address, or start with `http://`. Default `false`.
        pub allow_private: bool,
        api(Inherited, bool, "Whether `api_url` may have a private address or start with `http://`. Only an admin token may set it."),
    }

    /// Asks GitHub or Stripe for the events that never arrived.
    pub struct RecoverSettings;
}

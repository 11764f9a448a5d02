//! Binds the accounts of shared sources to tenants, and replays the events that arrived before a binding.

use std::collections::{BTreeSet, HashMap, HashSet};

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::api::Timestamp;
use hookgate_config::schema::parse_account;
use hookgate_history::{
    AccountEvents, Filter, HistoryStore, MAX_PAGE, Order, ReplayRequest, SeenAccount,
};
use hookgate_message::Name;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::{Call, ManagedBy, Outcome};
use super::replays::{DEFAULT_RATE, Replay, TenantReplays};
use super::scope::TenantScope;
use super::tenants::Edit;
use crate::follower::Deletion;
use crate::model::document::{TenantConfig, TenantDocument, is_shared};
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::accounts::{account_key, unshared_source_warning};

/// The maximum number of events that one request copies to a tenant.
const MAX_EARLIER_EVENTS: u64 = 10_000;

/// The time in milliseconds after a binding within which every gateway applies it, and records its earlier events.
const BINDING_SETTLE_MS: u64 = 3000;

/// An account that is bound to a tenant.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Account {
    /// The shared source, as `OWNER/SOURCE`.
    pub source: String,
    /// The provider's id of the account.
    pub account: String,
    /// The source's name in the tenant's routes and events.
    pub source_name: String,
    /// After a binding: the number of the account's events that the owner has and no tenant has received, as far as the history can tell at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_events: Option<u64>,
    /// The problems with the binding. A list has only those with the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

impl Account {
    fn new(tenant: &str, source: &str, account: &str) -> Self {
        Self {
            source: source.to_owned(),
            account: account.to_owned(),
            source_name: match source.split_once('/') {
                Some((owner, name)) if owner == tenant => name.to_owned(),
                _ => source.replace('/', "_"),
            },
            earlier_events: None,
            warnings: Vec::new(),
        }
    }

    /// Returns the cursor of the accounts that follow this one.
    pub(crate) fn cursor(&self) -> String {
        account_key(&self.source, &self.account)
    }
}

/// An account that has sent events, but belongs to no tenant.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct UnboundAccount {
    /// The shared source, as `OWNER/SOURCE`.
    pub source: String,
    /// The provider's id of the account.
    pub account: String,
    /// The time of its latest event.
    pub last_event_at: Timestamp,
}

impl UnboundAccount {
    pub(crate) fn cursor(&self) -> String {
        format!(
            "{}/{}",
            self.last_event_at.0,
            account_key(&self.source, &self.account)
        )
    }
}

/// The events of an account that the owner of its source has, except those that have been replayed to another tenant.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct EarlierEvents {
    /// Their number.
    pub events: u64,
    /// The number of them that cannot be replayed, because their bodies are not stored.
    pub without_body: u64,
    /// The number of them that cannot be replayed, because they are older than the tenant's history. They stay with the owner.
    #[serde(default)]
    pub too_old: u64,
    /// The number of them that the tenant has from an earlier replay. Another replay sends them again.
    pub already_replayed: u64,
    /// The other tenants that have got events of the account from a replay. Those events are not copied again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub copied_to: BTreeSet<String>,
    /// False if there are more than the 10000 that one request can replay.
    pub is_complete: bool,
    /// The events that are left out, and the problems with the tenant's routes for the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

impl EarlierEvents {
    /// Returns the number of events that a replay sends.
    pub fn replayable(&self) -> u64 {
        self.events - self.without_body - self.too_old
    }

    /// Describes the events that a replay leaves out.
    fn omissions(&self) -> impl Iterator<Item = String> {
        let reasons = [
            (self.without_body, "the history has no bodies for them"),
            (
                self.too_old,
                "they are older than the events that the tenant's history keeps",
            ),
        ];
        let total = self.events;
        let reasons = reasons.into_iter().filter(|(count, _)| *count > 0);
        let copies = self.copied_to.iter().map(|tenant| {
            format!("earlier events of the account have already been copied to `{tenant}`, and each event is copied to only one tenant")
        });
        let reasons = reasons.map(move |(count, reason)| {
            format!("{count} of the {total} earlier events cannot be replayed, because {reason}")
        });
        reasons.chain(copies)
    }
}

/// A request to replay an account's earlier events.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AccountReplaySettings {
    /// The earliest time of arrival.
    since: Option<Timestamp>,
    /// The time before which the events arrived.
    until: Option<Timestamp>,
    /// Whether the events get new idempotency keys, so that an application that has had them as the owner's processes them again.
    new_key: Option<bool>,
    /// A note that is stored with the job.
    reason: Option<String>,
}

/// The account in a request's path.
#[derive(Clone)]
pub(crate) struct AccountPath {
    pub tenant: String,
    /// The source as `OWNER/SOURCE`.
    source: String,
    events: AccountEvents,
}

impl AccountPath {
    pub fn new(tenant: String, (owner, source): (&str, &str), account: String) -> ApiResult<Self> {
        let names = Name::new(owner).zip(Name::new(source));
        let (owner, source) = names.ok_or_else(|| ApiError::not_found("source"))?;
        let account = parse_account(account)
            .map_err(|error| ApiError::invalid("account", error.to_string()))?;
        Ok(Self {
            tenant,
            source: format!("{owner}/{source}"),
            events: AccountEvents {
                owner,
                source,
                account,
                since: None,
                until: None,
            },
        })
    }

    /// Leaves out the events that belong to a deleted tenant, whose erasure may not have finished.
    pub fn exclude_deleted(&mut self, deletions: &[Deletion]) {
        let had_account = |deletion: &&Deletion| {
            let accounts = deletion.former.accounts.get(&self.source);
            accounts.is_some_and(|accounts| accounts.contains(&self.events.account))
        };
        let times = deletions.iter().filter(had_account);
        self.events.since = times.map(|deletion| deletion.former.deleted_at).max();
    }

    /// Returns the filter for the account's events at the owner of its source.
    pub fn originals_filter(&self) -> Filter {
        self.events.originals_filter()
    }

    fn account(&self) -> Account {
        Account::new(&self.tenant, &self.source, &self.events.account)
    }

    fn find_in(&self, document: &TenantDocument) -> Option<Account> {
        document
            .has_account(&self.source, &self.events.account)
            .then(|| self.account())
    }

    fn audit_object(&self) -> String {
        format!(
            "tenants/{}/accounts/{}/{}",
            self.tenant, self.source, self.events.account
        )
    }

    fn selection(&self, settings: &AccountReplaySettings) -> AccountEvents {
        AccountEvents {
            since: settings.since.map(|time| time.0).max(self.events.since),
            until: settings.until.map(|time| time.0),
            ..self.events.clone()
        }
    }

    /// Counts the account's events at the owner. The owner itself has no others.
    pub fn count_earlier(
        &self,
        store: &mut HistoryStore,
        settings: Option<&AccountReplaySettings>,
    ) -> ApiResult<EarlierEvents> {
        let events = settings.map_or(self.events.clone(), |settings| self.selection(settings));
        let is_owner = self.tenant == events.owner.as_str();
        let limit = if is_owner { 0 } else { MAX_EARLIER_EVENTS };
        let counts = store.count_earlier(&events, &self.tenant, limit)?;
        let mut earlier = EarlierEvents {
            events: counts.events,
            too_old: counts.too_old,
            without_body: counts.without_body,
            already_replayed: counts.copied,
            copied_to: if is_owner {
                BTreeSet::new()
            } else {
                self.other_recipients(store, &events)?
            },
            is_complete: is_owner || counts.is_complete,
            warnings: Vec::new(),
        };
        let warning = |message| Problem::warning(KeyPath::default(), message).into();
        earlier.warnings = earlier.omissions().map(warning).collect();
        Ok(earlier)
    }

    /// Returns the other tenants that have the latest copies of the account's events.
    fn other_recipients(
        &self,
        store: &mut HistoryStore,
        events: &AccountEvents,
    ) -> ApiResult<BTreeSet<String>> {
        let filter = Filter {
            tenant: None,
            ..events.copies_filter(&self.tenant)
        };
        let copies = store
            .search(&filter, Order::NewestFirst, None, MAX_PAGE)?
            .events;
        let tenants = copies
            .iter()
            .filter_map(|copy| copy.source.split('/').next());
        Ok(tenants
            .filter(|tenant| *tenant != self.tenant)
            .map(str::to_owned)
            .collect())
    }

    /// Copies the account's events from the owner to the tenant, and creates the job that sends the copies.
    pub fn replay(
        &self,
        store: &mut HistoryStore,
        scope: &TenantScope,
        settings: AccountReplaySettings,
        now: u64,
    ) -> ApiResult<Replay> {
        let earlier_events = self.count_earlier(store, Some(&settings))?;
        if !earlier_events.is_complete {
            return Err(ApiError::conflict(format!(
                "the account has more than {MAX_EARLIER_EVENTS} earlier events\nhint: replay them in parts, with `since` and `until`"
            )));
        }
        if earlier_events.events == 0 && earlier_events.copied_to.is_empty() {
            return Err(ApiError::conflict(
                "the history has no earlier events of this account",
            ));
        }
        if earlier_events.replayable() == 0 {
            let omissions: Vec<_> = earlier_events.omissions().collect();
            return Err(ApiError::conflict(omissions.join("; ")));
        }
        let events = self.selection(&settings);
        let (who, reason) = scope.author_and_reason(settings.reason)?;
        store.copy_to_tenant(&events, &self.tenant, now)?;
        let filter = events.copies_filter(&self.tenant);
        let newest = store
            .search(&filter, Order::NewestFirst, None, 1)?
            .events
            .pop();
        let mut job = TenantReplays { store, scope, now }.create(&ReplayRequest {
            filter,
            arrived_before: newest.map_or(0, |event| event.received_at + 1),
            rate: DEFAULT_RATE,
            new_key: settings.new_key == Some(true),
            who,
            reason,
            ..ReplayRequest::default()
        })?;
        job.warnings.extend(earlier_events.warnings);
        Ok(job)
    }
}

impl Control {
    /// Returns up to `limit` of a tenant's accounts that follow a cursor.
    pub fn list_accounts(
        &self,
        tenant: &str,
        after: &str,
        limit: usize,
    ) -> ApiResult<Vec<Account>> {
        let (document, _) = self.document(tenant)?;
        let second_slash_index = after.match_indices('/').nth(1).map_or(0, |(at, _)| at);
        let cursor = (
            &after[..second_slash_index],
            after.get(second_slash_index + 1..).unwrap_or_default(),
        );
        let accounts = document.all_accounts().filter(|account| *account > cursor);
        let mut warnings = HashMap::new();
        let account = |(source, account)| {
            let warning = warnings.entry(source).or_insert_with(|| {
                let error = self.shared_plugin(source).err();
                error
                    .filter(|error| error.status().is_client_error())
                    .map(|_| unshared_source_warning(source).into())
            });
            Account {
                warnings: warning.clone().into_iter().collect(),
                ..Account::new(tenant, source, account)
            }
        };
        Ok(accounts.take(limit).map(account).collect())
    }

    pub fn get_account(&self, path: &AccountPath) -> ApiResult<Outcome<Account>> {
        let (document, managed_by) = self.document(&path.tenant)?;
        let account = path
            .find_in(&document)
            .ok_or_else(|| ApiError::not_found("account"))?;
        Ok(Outcome::new(account, managed_by))
    }

    /// Returns the tenants that have accounts at the source `OWNER/SOURCE`.
    pub fn tenants_with_accounts(&self, source: &str) -> ApiResult<BTreeSet<String>> {
        let prefix = account_key(source, "");
        let bound = self
            .with_store(crate::ControlStore::bound_accounts)?
            .into_iter();
        let of_api = bound.filter_map(|(key, tenant)| key.starts_with(&prefix).then_some(tenant));
        let settings = self.host.settings();
        let of_file = settings
            .file_tenants
            .iter()
            .filter(|(_, document)| document.accounts.contains_key(source));
        Ok(of_api
            .chain(of_file.map(|(name, _)| name.clone()))
            .collect())
    }

    /// Returns the plugin of the source `OWNER/SOURCE`. Fails unless the source is shared.
    fn shared_plugin(&self, source: &str) -> ApiResult<String> {
        let (owner, name) = source.split_once('/').unwrap_or_default();
        let source_settings = match self.host.settings().file_tenants.get(owner) {
            // A tenant of the file may have many accounts, which need not be copied.
            Some(document) => document.sources.get(name).cloned(),
            None => match self.document(owner) {
                Err(error) if error.status().is_client_error() => None,
                other => other?.0.sources.remove(name),
            },
        };
        let settings = source_settings.ok_or_else(|| ApiError::not_found("source"))?;
        if !is_shared(&settings) {
            return Err(ApiError::conflict(
                "the source is not shared\nhint: set its `account` first",
            ));
        }
        Ok(settings.plugin.unwrap_or_default())
    }

    /// Lets the host check a tenant's routes against its shared sources.
    pub(super) fn with_shared_plugins(&self, mut config: TenantConfig) -> TenantConfig {
        let sources = config.accounts.keys();
        config.shared_plugins = sources
            .filter_map(|source| Some((source.clone(), self.shared_plugin(source).ok()?)))
            .collect();
        config
    }

    /// Fails if a change shares a source whose name another tenant uses, and the file has no worker. That tenant's source would
    /// become unavailable.
    pub(super) fn check_new_shared_names(
        &self,
        owner: &str,
        before: &TenantDocument,
        after: &TenantDocument,
    ) -> ApiResult<()> {
        let names = &after.shared_sources() - &before.shared_sources();
        if names.is_empty() || self.host.queues(owner).has_worker {
            return Ok(());
        }
        let settings = self.host.settings();
        let sources = self.with_store(|store| store.changeable_sources(&settings.keys, &names))?;
        let own_prefix = format!("{owner}/");
        match sources.iter().find(|name| !name.starts_with(&own_prefix)) {
            Some(source) => Err(ApiError::conflict(format!(
                "the queue's consumers could mistake `{source}` for this shared source\nhint: choose another name"
            ))),
            None => Ok(()),
        }
    }

    /// Returns a warning for each source with bound accounts that a change to its owner stops sharing.
    pub(super) fn unshared_sources(
        &self,
        owner: &str,
        before: &TenantDocument,
        after: &TenantDocument,
    ) -> ApiResult<Vec<Finding>> {
        let mut warnings = Vec::new();
        for name in before
            .sources
            .keys()
            .filter(|name| before.has_shared_source(name) && !after.has_shared_source(name))
        {
            let source = format!("{owner}/{name}");
            let settings = self.host.settings();
            if settings
                .file_tenants
                .values()
                .any(|document| document.accounts.contains_key(&source))
                || self.with_store(|store| store.has_accounts_of(&source))?
            {
                let warning = if after.sources.contains_key(name) {
                    unshared_source_warning(&source)
                } else {
                    let text = format!(
                        "accounts stay bound to `{source}`, and receive no events without that source"
                    );
                    Problem::error(KeyPath::default(), text)
                };
                warnings.push(warning.into());
            }
        }
        Ok(warnings)
    }

    /// Returns the problems with a tenant's routes for an account's source.
    pub fn routing_warnings(&self, path: &AccountPath) -> ApiResult<Vec<Finding>> {
        let (document, _) = self.document(&path.tenant)?;
        self.validate(
            &path.tenant,
            &document,
            &KeyPath::new(&["accounts", &path.source]),
        )
    }

    /// Fails if an account belongs to a tenant.
    fn check_unbound(&self, path: &AccountPath) -> ApiResult<()> {
        let settings = self.host.settings();
        let mut file_tenants = settings.file_tenants.iter();
        let bound_tenant = match file_tenants.find(|(_, document)| path.find_in(document).is_some())
        {
            Some((name, _)) => Some(name.clone()),
            None => self.with_store(|store| store.tenant_of_account(&path.account().cursor()))?,
        };
        match bound_tenant.filter(|bound_tenant| *bound_tenant != path.tenant) {
            Some(bound_tenant) => Err(ApiError::conflict(format!(
                "the account is bound to the tenant `{bound_tenant}`\nhint: unbind it there first"
            ))),
            None => Ok(()),
        }
    }

    pub fn bind_account(&self, call: &Call, path: &AccountPath) -> ApiResult<Outcome<Account>> {
        self.edit(call, &path.tenant, |document| {
            let existing_account = path.find_in(document);
            call.check(existing_account.as_ref())?;
            self.shared_plugin(&path.source)?;
            self.check_unbound(path)?;
            let accounts = document.accounts.entry(path.source.clone()).or_default();
            accounts.insert(path.events.account.clone());
            Ok(Edit {
                outcome: Outcome {
                    is_new: existing_account.is_none(),
                    ..Outcome::new(path.account(), ManagedBy::Api)
                },
                audit: self.audit(
                    &call.actor,
                    "create",
                    Some(&path.tenant),
                    path.audit_object(),
                ),
                checked: Some(KeyPath::new(&["accounts", &path.source])),
            })
        })
    }

    pub fn unbind_account(&self, call: &Call, path: &AccountPath) -> ApiResult<Outcome<()>> {
        self.edit(call, &path.tenant, |document| {
            let existing_account = path
                .find_in(document)
                .ok_or_else(|| ApiError::not_found("account"))?;
            call.check(Some(&existing_account))?;
            if let Some(accounts) = document.accounts.get_mut(&path.source) {
                accounts.remove(&path.events.account);
            }
            document.accounts.retain(|_, accounts| !accounts.is_empty());
            Ok(Edit {
                outcome: Outcome::new((), ManagedBy::Api),
                audit: self.audit(
                    &call.actor,
                    "delete",
                    Some(&path.tenant),
                    path.audit_object(),
                ),
                checked: None,
            })
        })
    }

    /// Returns the milliseconds for which a gateway may still give an account's events to the owner. Fails unless it is bound.
    pub fn time_to_settle(&self, path: &AccountPath) -> ApiResult<u64> {
        self.get_account(path)?;
        let changed_at = self.get_tenant(&path.tenant)?.value.updated_at;
        let settled_at = changed_at.map_or(0, |time| time.0 + BINDING_SETTLE_MS);
        Ok(settled_at
            .saturating_sub(self.clock.wall_ms())
            .min(BINDING_SETTLE_MS))
    }

    /// Returns up to `limit` of the `seen` accounts that are not bound and follow a cursor, with the latest event first.
    pub fn unbound_accounts(
        &self,
        seen: Vec<SeenAccount>,
        after: Option<&str>,
        limit: usize,
    ) -> ApiResult<Vec<UnboundAccount>> {
        let parse_cursor = |cursor: &str| {
            let (time, key) = cursor.split_once('/')?;
            Some((time.parse::<u64>().ok()?, key.to_owned()))
        };
        let after_position =
            after.map(|cursor| parse_cursor(cursor).ok_or_else(ApiError::invalid_cursor));
        let after = after_position.transpose()?;
        if seen.is_empty() {
            return Ok(Vec::new());
        }
        let api_accounts = self.with_store(crate::ControlStore::bound_accounts)?;
        let settings = self.host.settings();
        let file_documents = settings.file_tenants.values();
        let file_accounts: HashSet<_> = file_documents
            .flat_map(TenantDocument::all_accounts)
            .collect();
        let mut unbound_accounts: Vec<_> = seen
            .into_iter()
            .filter(|seen| !file_accounts.contains(&(&*seen.source, &*seen.account)))
            .map(|seen| {
                (
                    (seen.last_event_at, account_key(&seen.source, &seen.account)),
                    seen,
                )
            })
            .filter(|(position, _)| {
                !api_accounts.contains_key(&position.1)
                    && after.as_ref().is_none_or(|after| position < after)
            })
            .collect();
        unbound_accounts.sort_unstable_by(|(a, _), (b, _)| b.cmp(a));
        let page = unbound_accounts
            .into_iter()
            .take(limit)
            .map(|(_, seen)| UnboundAccount {
                source: seen.source,
                account: seen.account,
                last_event_at: Timestamp(seen.last_event_at),
            });
        Ok(page.collect())
    }
}

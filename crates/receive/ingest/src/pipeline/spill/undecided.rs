//! Gives an undecided event its tenant when it leaves the spill.

use hookgate_interfaces::Backend;
use hookgate_message::{Message, Name, attribute};
use uuid::Uuid;

use crate::pipeline::Gateway;
use crate::pipeline::event::{PendingEvent, Recipient};
use crate::spill::Lane;
use crate::tenants::{BindingSnapshot, Ownership};

impl<B: Backend> Gateway<B> {
    /// Returns whether the events of an account can leave their lane now.
    pub(super) fn can_decide(&self, lane: &Lane, account: &str) -> bool {
        let source = Name::shared(&lane.tenant, &lane.source);
        let ownership = self.bindings().decide_spilled(&source, account);
        !matches!(ownership, Ownership::Undecided)
    }

    /// Addresses an undecided event and its message to its tenant. Returns `false` if the event has to wait, because its
    /// tenant is not known yet or has earlier events in the spill.
    pub(super) fn decide(
        &self,
        pending: &mut PendingEvent,
        message: &mut Message,
        position: Uuid,
    ) -> bool {
        let bindings = self.bindings();
        let source = Name::shared(&pending.source.tenant, &pending.source.name);
        let account = pending.account.as_deref().unwrap_or_default();
        let current_tenant = match bindings.decide_spilled(&source, account) {
            Ownership::Undecided => return false,
            Ownership::Bound(tenant) => Some(tenant),
            Ownership::Unbound => None,
        };
        // An event from before a deletion is discarded with that tenant's other events. A deletion lies in the future if the
        // clock has been set back, and then says nothing about this event.
        let since_arrival = pending.delivery.received_at + 1..=self.clock.wall_ms();
        let tenant = bindings
            .deleted_tenant(&source, account, since_arrival)
            .or(current_tenant);
        pending.recipient = tenant.map(|tenant| Recipient::new(tenant, &pending.source, &source));
        pending.derive_group();
        address_message(message, pending, &bindings);
        !self.spill.index.has_earlier(&pending.lane(), position)
            && !self.follows_other_account(pending, position, &bindings)
    }

    /// Returns whether a new event must stay behind an undecided one of its group, and so become undecided too.
    pub(in crate::pipeline) fn follows_undecided(&self, pending: &PendingEvent) -> bool {
        pending.undecided_lane().is_some_and(|(lane, group)| {
            self.spill.index.has_group(&lane, &group)
                || (!pending.is_undecided
                    && self.follows_other_account(pending, Uuid::max(), &self.bindings()))
        })
    }

    /// Returns whether another account of an event's tenant has an undecided event of the same group before `position`.
    fn follows_other_account(
        &self,
        pending: &PendingEvent,
        position: Uuid,
        bindings: &BindingSnapshot,
    ) -> bool {
        let (owner, tenant) = (&pending.source.tenant, pending.tenant());
        let source = Name::shared(owner, &pending.source.name);
        // Most tenants have one account, and need not search a group that all tenants share.
        let has_several = pending.recipient.as_ref().is_none_or(|recipient| {
            let accounts = recipient.tenant.accounts.get(&source);
            tenant == owner || accounts.is_some_and(|accounts| accounts.len() > 1)
        });
        let has_same_tenant = |account: &str| match bindings.decide(&source, account) {
            Ownership::Bound(other) => other.name == *tenant,
            Ownership::Unbound => tenant == owner,
            Ownership::Undecided => false,
        };
        has_several
            && pending.undecided_lane().is_some_and(|(lane, group)| {
                self.spill
                    .index
                    .has_earlier_of_accounts((&lane, &group), position, has_same_tenant)
            })
    }
}

/// Replaces the parts of a message that depend on its tenant, except for the group, which the claim decides.
fn address_message(message: &mut Message, pending: &PendingEvent, bindings: &BindingSnapshot) {
    let (tenant, source) = pending.names();
    for (name, value) in &mut message.attributes {
        if name == attribute::SOURCE {
            *value = format!("/{tenant}/{source}");
        }
    }
    let version = match &pending.recipient {
        Some(recipient) => recipient.tenant.version,
        None => bindings
            .tenants
            .find(tenant.as_str(), source.as_str())
            .map_or(0, |source| source.version()),
    };
    message.edit_context(|context| {
        context.remove("tenant_version");
        context.extend((version > 0).then(|| ("tenant_version".into(), version.into())));
    });
}

//! A number of bytes that tenants share.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;

/// A limit of which no tenant may hold more than remains free. However many tenants take all that they can, another one
/// therefore gets some.
pub struct FairBudget {
    limit: usize,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    total: usize,
    by_tenant: HashMap<Arc<str>, usize>,
}

/// Bytes of one tenant. Dropping it frees them.
pub struct Reservation {
    budget: Arc<FairBudget>,
    tenant: Arc<str>,
    bytes: usize,
}

impl FairBudget {
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            limit,
            usage: Mutex::default(),
        })
    }

    /// Returns an empty reservation.
    pub fn reserve(self: &Arc<Self>, tenant: &str) -> Reservation {
        Reservation {
            budget: Arc::clone(self),
            tenant: tenant.into(),
            bytes: 0,
        }
    }
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, and returns whether that is possible. Shrinking always is.
    pub fn resize(&mut self, bytes: usize) -> bool {
        let mut usage = self.budget.usage.lock();
        let own = (usage.by_tenant.get(&self.tenant).unwrap_or(&0) - self.bytes).saturating_add(bytes);
        let total = (usage.total - self.bytes).saturating_add(bytes);
        if bytes > self.bytes && total.saturating_add(own) > self.budget.limit {
            return false;
        }
        usage.total = total;
        self.bytes = bytes;
        if own == 0 {
            usage.by_tenant.remove(&self.tenant);
        } else {
            usage.by_tenant.insert(Arc::clone(&self.tenant), own);
        }
        true
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tenant_gets_half_of_what_the_others_leave() {
        let budget = FairBudget::new(100);
        let [mut first, mut again, mut second] = ["a", "a", "b"].map(|tenant| budget.reserve(tenant));
        assert_eq!(
            [first.resize(51), first.resize(40), again.resize(11), again.resize(10)],
            [false, true, false, true]
        );
        assert_eq!(
            [second.resize(26), second.resize(25), first.resize(39)],
            [false, true, true]
        );
        drop((first, again));
        assert!(second.resize(50));
    }
}

//! Names each outside read of an operation, and makes one of them fail.

use std::collections::BTreeMap;

/// A login, a helper request or an API request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Read {
    pub node: String,
    /// Such as `login`, `helper inspect` or `GET /api/v1/nodes`.
    pub name: String,
    /// The last step that a node was asked for, or `plan`.
    pub after: String,
    /// How many reads with the same three values came before.
    pub nth: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Status 500, a fault of the helper, or a refused login.
    Error,
    /// An answer that cannot be parsed, or a connection that closes.
    Garbage,
    /// No answer.
    Timeout,
}

#[derive(Clone, Debug)]
pub struct Fault {
    pub read: Read,
    pub failure: Failure,
    /// Whether every later read of that name on that node fails too.
    pub is_persistent: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Reads {
    pub fault: Option<Fault>,
    pub has_failed: bool,
    pub after: String,
    pub seen: Vec<Read>,
    counts: BTreeMap<(String, String, String), usize>,
}

impl Reads {
    pub fn with(fault: Option<Fault>) -> Self {
        Self { fault, after: "plan".to_owned(), ..Self::default() }
    }

    /// Counts a read, and says whether it fails.
    pub fn begin(&mut self, node: &str, name: &str) -> Option<Failure> {
        let count = self.counts.entry((node.to_owned(), name.to_owned(), self.after.clone())).or_default();
        let read = Read { node: node.to_owned(), name: name.to_owned(), after: self.after.clone(), nth: *count };
        *count += 1;
        let fails = |fault: &&Fault| match self.has_failed {
            true => fault.is_persistent && fault.read.node == node && fault.read.name == name,
            false => fault.read == read,
        };
        let failure = self.fault.as_ref().filter(fails).map(|fault| fault.failure);
        self.has_failed |= failure.is_some();
        self.seen.push(read);
        failure
    }
}

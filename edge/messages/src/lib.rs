//! Tells people about runs: when one ends, when it needs a human, and when something is worse later.
//!
//! `recipient_file` reads whom to tell, `body` writes what each service expects, and `delivery` sends it. A message never
//! changes a run.

mod alarms;
mod body;
mod delivery;
mod mail;
mod message;
mod recipient;
mod recipient_file;
mod sent;
mod state_file;

pub use alarms::Topic;
pub use delivery::{Delivery, deliver, deliver_about};
pub use message::{Level, Message};
pub use recipient::Recipient;
pub use recipient_file::{read_recipients, salvage_recipients};
pub use sent::SentMessages;

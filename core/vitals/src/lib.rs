//! Health metrics of K3s: the counters of its components, the errors in its log, the load of its node, and how an upgrade
//! changed them.
//!
//! The helper groups the lines of logs, the coordinator reads the metrics, and the report compares. All of them use the same
//! functions from here, so that a kind of error has the same name everywhere.

mod blame;
mod changes;
mod load;
mod log_line;
mod metrics_snapshot;
mod new_pod;
mod object_health;
mod owners;
mod pod_activity;
mod pod_life;
mod progress;
mod prometheus;
mod usual_errors;
mod workloads;

pub use blame::{Blame, Excuse, ExcuseKind, LastRun, PodState, RouteObjects, Snapshot, object_name};
pub use changes::{Changes, Comparison, Figure, NewError, errors_after_return, new_errors};
pub use load::{Load, LoadMeter, LoadPoint, LoadTexts, Shortage};
pub use log_line::{error_kind, logged_at, refusal, warning_kind};
pub use metrics_snapshot::{Latency, MetricsSnapshot};
pub use new_pod::{NewPod, PodVerdict, PodWatch};
pub use object_health::{Health, HealthBaseline, HealthKind, HealthReading, ObjectState};
pub use owners::{DeletedOwners, OwnedObject, Owners, describe_vanished};
pub use pod_activity::{PodActivity, Stuck, UnreadyPod, registry_answer};
pub use pod_life::{PodLife, restarts_since};
pub use progress::{ChartState, Rollout};
pub use prometheus::{Sample, samples};
pub use workloads::{SHORT_LIVED_KINDS, find_gone, find_worse, find_worse_by_release, full_name, worse_workloads};

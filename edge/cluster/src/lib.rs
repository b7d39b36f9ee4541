//! The client for the Kubernetes API of one cluster, through one server. Only this crate uses the crate `kube`.
//!
//! It reads the facts of a cluster, answers the questions of the gates, and has the prober, which measures how long the
//! API was unavailable. Each request has a deadline and is sent once. A caller who needs to wait polls, so that no
//! hidden retry changes the result.
//!
//! The runner decides what the answers mean, and provides the administrator's credentials. Only kubeconfig files are
//! read here.

mod add_ons;
mod address;
mod agent_run;
mod api;
mod applied_chart;
mod canary;
mod canary_image;
mod canary_pod;
mod census;
mod chart_jobs;
mod chart_values;
mod charts;
mod cleanup;
mod deprecated;
mod drain;
mod endpoint;
mod enrolment_pod;
mod error;
mod gather;
mod helm_records;
mod helm_releases;
mod helm_work;
mod identity;
mod kubeconfig;
mod kubelets;
mod kured;
mod leaving_pods;
mod lingering_dns;
mod list;
mod login;
mod moved_dns;
mod network_targets;
mod node;
mod node_event;
mod node_room;
mod node_workloads;
mod outage;
mod own_job;
mod own_object;
mod placement;
mod pod_activity;
mod pods;
mod policy_object;
mod posture;
mod prober;
mod published;
mod read;
mod readyz;
mod revision;
mod right;
mod rollouts;
mod served;
mod shot;
mod spare_balancers;
mod spare_dns;
mod spare_pods;
mod stored_object;
mod take_over;
mod tls;
mod upgrade_tools;
mod volume_servers;
mod webhooks;
mod workloads;
mod write_read;

pub use agent_run::agent_run;
pub use api::Api;
pub use canary::CanaryOutcome;
pub use canary_pod::CanaryTime;
pub use cleanup::Cleaned;
pub use drain::Cordon;
pub use endpoint::Endpoint;
pub use enrolment_pod::EnrolmentPod;
pub use error::ClusterError;
pub use gather::Gathered;
pub use identity::Identity;
pub use kubeconfig::{Kubeconfig, KubeconfigError};
pub use kured::{KuredClaim, KuredLock};
pub use login::Login;
pub use network_targets::NetworkTarget;
pub use node::NodeReady;
pub use node_event::NodeEvent;
pub use node_workloads::{VOLUME, workloads_of_pods};
pub use outage::{Causes, Outage, outages};
pub use own_job::ensure_job;
pub use policy_object::{PolicyObject, policy_definition};
pub use posture::lets_anonymous_in;
pub use prober::{Measured, Prober, few_probes};
pub use published::{Door, Entrance, Place, Published};
pub use read::Read;
pub use right::Right;
pub use served::ServedCertificate;
pub use shot::{Answer, Probe};
pub use spare_dns::spare_dns_name;
pub use spare_pods::{SpareOwner, SpareState};
pub use write_read::WriteRead;

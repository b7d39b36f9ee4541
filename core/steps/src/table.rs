//! The macro behind the list of steps in `lib.rs`. It generates `StepKind`, `Op` and `Proof`, so that no step can be
//! missing in one of them.
//!
//! The *coordinator* is the Belay process that executes a run, and the *helper* executes its requests on a node. A few lines use
//! `stringify!` only because a `$(...)?` group must mention the variable that decides whether the group is expanded.

/// Expands to the first of one or two types.
macro_rules! first_type {
    ($first:ident $($second:ident)?) => {
        $first
    };
}

macro_rules! steps {
    ($(
        $kind:ident $name:literal $file:ident: $journalled:ty $([$coordinator:ident])?
        $(=> $proof:ident($answered:ident $(as $recorded:ident)?) $recorded_as:literal)?,
    )*) => {
        $(
            mod $file;
            pub use $file::*;

            impl StepType for $kind {
                const KIND: StepKind = StepKind::$kind;
                type Proof = $journalled;
            }

            $(impl NodeStep for $kind {
                const KIND: StepKind = StepKind::$kind;
                type Proof = $answered;

                fn journalled(proof: &$answered) -> Proof {
                    Proof::$proof(proof.clone().into())
                }
            })?
        )*

        /// The steps that do work in the coordinator. For the other steps, the coordinator only sends the request.
        #[derive(Clone, Copy, Debug)]
        pub enum CoordinatorStep {
            $($(#[doc = stringify!($coordinator)] $kind,)?)*
        }

        /// All kinds of steps, including those of a rollback.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        #[derive(derive_more::Display)]
        #[display("{}", self.name())]
        pub enum StepKind {
            $(#[serde(rename = $name)] $kind,)*
        }

        impl StepKind {
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            #[must_use]
            pub const fn declaration(self) -> &'static Declaration {
                match self {
                    $(Self::$kind => &$file::DECLARATION,)*
                }
            }

            #[must_use]
            pub const fn in_coordinator(self) -> Option<CoordinatorStep> {
                match self {
                    $($(Self::$kind => {
                        _ = stringify!($coordinator);
                        Some(CoordinatorStep::$kind)
                    })?)*
                    _ => None,
                }
            }

            /// The name of this step's result in the node's own journal. `None` if the coordinator runs the step itself.
            #[must_use]
            pub const fn proof_name(self) -> Option<&'static str> {
                match self {
                    $($(Self::$kind => Some($recorded_as),)?)*
                    _ => None,
                }
            }
        }

        /// Everything that a coordinator can ask a helper to do. There is no request that runs a command.
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case", tag = "op")]
        pub enum Op {
            $($(
                #[doc = concat!("Its proof is `", stringify!($proof), "`.")]
                #[serde(rename = $name)]
                $kind($file::$kind),
            )?)*
            /// Record that the health checks passed, so that the node does not roll back at its next boot.
            Vouch,
            /// Record that this run is rolling back, and in which mode. After a power failure, the next boot then finishes the
            /// rollback.
            Turn {
                /// The highest revision of the datastore that probes and health checks have seen.
                seen: u64,
                #[serde(default)]
                class: belay_facts::RollbackMode,
                why: String,
            },
            /// Record that the run needs manual intervention, and disarm the watchdog. A boot then only finishes an exchange that has
            /// already started. A later `Turn` arms both the watchdog and the rollback at boot again.
            StandDown { why: String },
        }

        impl Op {
            /// The step that this request is for. `None` if the node only has to record something.
            #[must_use]
            pub const fn step(&self) -> Option<StepKind> {
                $($(
                    _ = stringify!($proof);
                    if matches!(self, Self::$kind(_)) { return Some(StepKind::$kind); }
                )?)*
                None
            }
        }

        $($(
            #[doc = stringify!($proof)]
            impl From<$file::$kind> for Op {
                fn from(step: $file::$kind) -> Self {
                    Self::$kind(step)
                }
            }
        )?)*

        /// The result of a step in the form that the node's own journal records.
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Proof {
            $($(
                #[serde(rename = $recorded_as)]
                $proof(first_type!($($recorded)? $answered)),
            )?)*
        }
    };
}

//! What a stage is.

/// One build, check or test.
#[derive(Clone, Debug)]
pub struct Stage {
    pub name: String,
    pub when: When,
    pub lane: Lane,
    /// The builds that must have succeeded before it begins. They stand before it in the table.
    pub needs: Vec<&'static str>,
    /// How the paths of its own inputs begin. Unless it names some, every file counts.
    pub reads: Vec<&'static str>,
    /// How many places of its lane it takes.
    pub weight: usize,
    /// For bash, in the root of the repository. `./dev` sets its variables.
    pub command: String,
    pub proof: Proof,
}

/// Which call runs a stage without naming it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Only if another stage needs it.
    Needed,
    /// `./dev test` and `./dev test --all`
    Always,
    /// `./dev test`. `--all` has the same test with other seeds, rows or releases.
    Quick,
    /// Only `./dev test NAME`. `--all` has it already, as one row of a larger test.
    Named,
    /// `./dev test --all`, and in its turn `./dev test --share`.
    All,
}

/// Stages of different lanes run at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Cargo locks its directory, so its calls take turns anyway.
    Cargo,
    Go,
    /// Downloads, which need no processor.
    Fetch,
    /// Tests on lab nodes. One with a single node needs about a third of a processor.
    Lab,
    /// Tests that only compute. They have no deadline, and take the time that others leave.
    Spare,
    /// No other lane but `Spare` runs meanwhile. A starved client would count failures that Belay has not caused.
    Alone,
}

impl Lane {
    /// How many places of the lab a test with a single node takes.
    pub const ONE_NODE: usize = 5;

    /// How many places it has.
    pub fn width(self) -> usize {
        match self {
            Self::Cargo | Self::Go | Self::Spare => 1,
            // Seven tests of one node fit, or six with agents, or one with several servers and three smaller ones.
            Self::Lab => 38,
            Self::Fetch | Self::Alone => 3,
        }
    }
}

/// What a stage's output must show, besides an exit code of 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Nothing, and it counts as no test.
    Build,
    /// Nothing, and it counts as one test.
    Check,
    /// At least one test of cargo or go.
    Tests,
    /// At least one schedule of the simulation or of the kill tests. Together they count as one test.
    Schedules,
    /// The lab test or subtest of this name.
    Named(String),
}

impl Stage {
    pub fn build(name: &str, lane: Lane, command: &str) -> Self {
        Self::new(When::Needed, name, lane, Proof::Build, command)
    }

    pub fn new(when: When, name: &str, lane: Lane, proof: Proof, command: &str) -> Self {
        Self {
            name: name.to_owned(),
            when,
            lane,
            needs: Vec::new(),
            reads: vec![""],
            weight: 1,
            command: command.to_owned(),
            proof,
        }
    }

    #[must_use]
    pub fn reading(self, paths: &[&'static str]) -> Self {
        Self { reads: paths.to_vec(), ..self }
    }

    #[must_use]
    pub fn after(mut self, needs: &[&'static str]) -> Self {
        self.needs.extend(needs);
        self
    }
}

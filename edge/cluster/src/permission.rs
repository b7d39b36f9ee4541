use std::fmt;

/// An RBAC permission. Its text form is the one that `kubectl auth can-i` takes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Right {
    pub verb: &'static str,
    /// Empty for the core group.
    pub group: &'static str,
    /// The resource in plural and lower case, or a path such as `/metrics`.
    pub resource: &'static str,
    pub namespace: Option<&'static str>,
    /// The name of the object, if the permission applies to only one.
    pub name: Option<String>,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verb, group, resource, namespace, name } = self;
        write!(f, "{verb} {resource}")?;
        if !group.is_empty() {
            write!(f, ".{group}")?;
        }
        if let Some(name) = name {
            write!(f, "/{name}")?;
        }
        match namespace {
            Some(namespace) => write!(f, " -n {namespace}"),
            None if name.is_none() && !resource.starts_with('/') => f.write_str(" -A"),
            None => Ok(()),
        }
    }
}

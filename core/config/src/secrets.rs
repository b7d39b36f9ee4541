//! Masks secrets in configurations, because secrets must never leave the node.

/// Flags whose values are secrets.
const SECRET: [&str; 9] = [
    "token",
    "agent-token",
    "bootstrap-token",
    "etcd-s3-secret-key",
    "etcd-s3-access-key",
    "etcd-s3-session-token",
    "vpn-auth",
    "cluster-secret",
    "agent-token-hash",
];

/// Flags whose values are addresses, which may include a login.
const ADDRESSES: [&str; 3] = ["datastore-endpoint", "etcd-s3-proxy", "server"];

/// The text that Belay shows instead of a secret.
pub const MASKED: &str = "(secret)";

/// The value of the flag `key`, with any secret in it masked.
#[must_use]
pub fn masked(key: &str, value: &str) -> String {
    if SECRET.contains(&key) {
        return MASKED.to_owned();
    }
    // `mysql://user:password@tcp(host)/db`: the password ends at the last `@`.
    if key == "datastore-endpoint"
        && let Some(at) = value.to_ascii_lowercase().find("password=")
    {
        // PostgreSQL also takes it as a parameter, and it may have any character.
        return format!("{}password={MASKED}", masked(key, value.get(..at).unwrap_or_default()));
    }
    if ADDRESSES.contains(&key)
        && let Some((login, host)) = value.rsplit_once('@')
    {
        let (scheme, login) = login.split_once("://").map_or(("", login), |(scheme, login)| (scheme, login));
        let user = login.split(':').next().unwrap_or_default();
        let scheme = if scheme.is_empty() { String::new() } else { format!("{scheme}://") };
        return format!("{scheme}{user}:{MASKED}@{host}");
    }
    // A flag of a component: `name=value`.
    match value.split_once('=') {
        Some((name, _)) if key.ends_with("-arg") && is_secret_name(name) => format!("{name}={MASKED}"),
        _ => value.to_owned(),
    }
}

/// Whether a component's flag holds a secret, judged by its name. Components normally read secrets from files, but some
/// accept them as flags.
fn is_secret_name(name: &str) -> bool {
    ["secret", "password", "token", "passphrase"].iter().any(|end| name.ends_with(end))
}

/// The long name of a flag, for the short ones that may hold a secret.
fn long_name(flag: &str) -> &str {
    match flag {
        "t" => "token",
        "s" => "server",
        _ => flag,
    }
}

/// Whether [`masked`] may hide a part of this flag's value.
fn may_hold_secret(key: &str) -> bool {
    SECRET.contains(&key) || ADDRESSES.contains(&key) || key.ends_with("-arg")
}

/// The arguments of a command, with the values of secret flags masked.
#[must_use]
pub fn masked_argv(argv: &[String]) -> Vec<String> {
    let mut shown: Vec<String> = Vec::new();
    // The flag whose value is the next word.
    let mut pending_flag = None;
    let mut after_secret = false;
    for word in argv {
        let is_flag = word.starts_with('-');
        if let Some(key) = pending_flag.take() {
            let hidden = masked(key, word);
            after_secret = hidden != *word;
            shown.push(hidden);
            continue;
        }
        // systemd prints arguments without quotes. A word after a secret may therefore be the rest of that secret.
        if after_secret && !is_flag {
            continue;
        }
        after_secret = false;
        let flag = word.trim_start_matches('-');
        let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
        let key = Some(long_name(name)).filter(|key| is_flag && may_hold_secret(key));
        match (key, value) {
            (Some(key), Some(value)) => {
                let hidden = masked(key, value);
                after_secret = hidden != value;
                shown.push(if after_secret { format!("--{name}={hidden}") } else { word.clone() });
            }
            (Some(key), None) => {
                pending_flag = Some(key);
                shown.push(word.clone());
            }
            (None, _) => shown.push(word.clone()),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_an_address_is_masked() {
        assert_eq!(
            masked("datastore-endpoint", "postgres://db/k3s?user=k&password=a@b&c"),
            "postgres://db/k3s?user=k&password=(secret)"
        );
        assert_eq!(masked("etcd-s3-proxy", "http://k:word@proxy:3128"), "http://k:(secret)@proxy:3128");
    }

    #[test]
    fn an_argument_vector_hides_every_secret_that_a_config_file_hides() {
        for (flag, value) in [
            ("server", "https://user:s3cret@lb:6443"),
            ("s", "https://user:s3cret@lb:6443"),
            ("etcd-s3-proxy", "http://user:s3cret@proxy:3128"),
            ("kube-controller-arg", "x-password=s3cret"),
            ("kube-cloud-controller-arg", "x-token=s3cret"),
            ("helm-controller-arg", "x-secret=s3cret"),
        ] {
            for line in [format!("k3s server --{flag} {value}"), format!("k3s server --{flag}={value}")] {
                assert_eq!(masked_argv(&words(&line)).join(" "), line.replace("s3cret", MASKED));
            }
        }
    }

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn secrets_in_an_argument_vector_and_an_endpoint_are_masked() {
        let argv = words(
            "k3s server --token=s3cret -t s3cret --agent-token s3cret --datastore-endpoint=mysql://u:s3cret@tcp(h)/k --v=1",
        );
        let shown = masked_argv(&argv).join(" ");
        assert_eq!(
            shown,
            "k3s server --token=(secret) -t (secret) --agent-token (secret) --datastore-endpoint=mysql://u:(secret)@tcp(h)/k --v=1"
        );
        // Secrets in the flags of components are masked too.
        let argv = words(
            "k3s server --kube-apiserver-arg oidc-client-secret=s3cret --kubelet-arg=x-password=s3cret --kubelet-arg=v=2",
        );
        let shown = "k3s server --kube-apiserver-arg oidc-client-secret=(secret) --kubelet-arg=x-password=(secret) --kubelet-arg=v=2";
        assert_eq!(masked_argv(&argv).join(" "), shown);
        assert_eq!(masked("kube-apiserver-arg", "token-auth-file=/etc/tokens"), "token-auth-file=/etc/tokens");
        assert_eq!(masked("datastore-endpoint", "u:s3cret@tcp(h)/k"), "u:(secret)@tcp(h)/k");
        assert_eq!(masked("datastore-endpoint", "https://h:2379"), "https://h:2379");
    }
}

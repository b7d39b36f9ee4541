//! The programs of a test node: a `k3s`, and a `systemctl` that keeps its unit in files.

use belay_facts::Digest;

/// A `k3s` that prints its version, and extracts itself to the given data directory. Like the inner binary of K3s, it
/// crashes if its environment is empty.
pub fn k3s(version: &str) -> String {
    let hash = Digest::of(version.as_bytes()).hex();
    let link = |(name, target)| format!("ln -s {target} {name}; echo '{name} {target}' >> .links\n");
    let links: String = links(version).into_iter().map(link).collect();
    format!(
        "#!/bin/sh\n# {hash}\ngrep -qa . /proc/$$/environ || {{ echo SIGSEGV >&2; exit 2; }}\n\
         if [ \"$1\" = --version ]; then echo \"k3s version {version} (706aea60)\"; exit 0; fi\n\
         if [ \"$1 $2\" = 'etcd-snapshot save' ]; then echo \"$@\" > \"$K3S_DATA_DIR/../saved\"\n\
         cp \"$K3S_DATA_DIR/../snapshot\" \"$K3S_DATA_DIR/server/db/snapshots/$4-n1-1795472986\"; exit; fi\n\
         if [ \"$1\" = etcd-snapshot ]; then echo \"$2 $3\" >> \"$K3S_DATA_DIR/../asked\"; exit; fi\n\
         d=$K3S_DATA_DIR/data/{hash}/bin\nmkdir -p \"$d/aux\" || exit 1\ncd \"$d\" || exit 1\n\
         printf 'inner {version}' > k3s\n{links}sha256sum k3s > .sha256sums\n"
    )
}

pub const IPTABLES: [&str; 6] =
    ["iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"];

/// The links that a version extracts. Only the old one has those of k3s-root, because each link costs a process.
pub fn links(version: &str) -> Vec<(String, &'static str)> {
    let of_k3s_root =
        IPTABLES.iter().filter(|_| version == super::OLD).map(|name| (format!("aux/{name}"), "iptables-detect.sh"));
    of_k3s_root.chain([("kubectl".to_owned(), "k3s")]).collect()
}

pub fn hash_of(version: &str) -> String {
    Digest::of(version.as_bytes()).hex()
}

/// `ROOT` stands for the node's directory. Each file in `unit/others` has the properties of a unit that stops with K3s.
pub const SYSTEMCTL: &str = r#"#!/bin/sh
S=ROOT/unit
. "$S/state"
save() {
  printf 'active=%s\nsub=%s\nresult=%s\ninvocation=%s\nrestarts=%s\n' "$active" "$sub" "$result" "$invocation" "$restarts" > "$S/state"
}
for last; do :; done
if [ "$last" = belay-guard.timer ]; then
  case "$1" in
  show) echo "Id=belay-guard.timer"; echo "ActiveState=$(cat "$S/timer" 2>/dev/null || echo inactive)";;
  start) echo active > "$S/timer";;
  stop) echo inactive > "$S/timer";;
  esac
  exit 0
fi
if [ "$1 $last" = "start belay-lease.service" ]; then
  if [ -e "$S/on-guard" ]; then . "$S/on-guard"; else rm -f ROOT/run/belay/guard-trial; fi
  exit 0
fi
if [ "$last" = belay-clone.service ]; then
  case "$1 $2" in
  show*) echo "Id=belay-clone.service"; echo "ActiveState=$(cat "$S/clone" 2>/dev/null || echo inactive)";;
  *start) cat "$S/on-clone" > "$S/clone" 2>/dev/null || echo active > "$S/clone"
    cp -a ROOT/var/lib/belay/node/clone "$S/cloned"; cp ROOT/run/systemd/system/belay-clone.service "$S/cloned";;
  *stop) echo inactive > "$S/clone";;
  esac
  exit 0
fi
if [ -e "$S/others/$last" ]; then
  case "$1 $2" in
  show*) cat "$S/others/$last";;
  *start) echo ActiveState=active >> "$S/others/$last";;
  esac
  exit 0
fi
if [ "$last" = shutdown.target ]; then
  echo "Id=shutdown.target"; echo "ActiveState=inactive"; echo "Job=$(cat "$S/shutdown" 2>/dev/null || echo 0)"
  exit 0
fi
case "$1" in
show)
  if [ -e "$S/on-show" ]; then . "$S/on-show"; fi
  echo "Id=k3s.service"; echo "LoadState=loaded"; echo "ActiveState=$active"; echo "SubState=$sub"; echo "Result=$result"
  echo "InvocationID=$invocation"; echo "NRestarts=$restarts"; echo "MainPID=${pid:-0}"; echo "Job=${job:-0}"; echo "Type=notify"; echo "KillMode=process"
  echo "FragmentPath=ROOT/etc/systemd/system/k3s.service"; echo "TimeoutStopUSec=1min 30s"; echo "UnitFileState=enabled"
  echo "ExecStart={ path=ROOT/bin/k3s ; argv[]=ROOT/bin/k3s server --data-dir ROOT/k3s ; ignore_errors=no ; }"
  echo "EnvironmentFiles=ROOT/etc/systemd/system/k3s.service.env (ignore_errors=yes)"
  echo "ActiveEnterTimestampMonotonic=9000000"; echo "InactiveExitTimestampMonotonic=2000000"
  if [ -e ROOT/k3s/.belay-put-back ]; then echo "AssertResult=no"; fi;;
daemon-reload) echo x >> "$S/reloads";;
reset-failed) restarts=0; save;;
--no-block)
  echo "$2" >> "$S/jobs"
  case "$2" in
  stop) active=inactive; sub=dead; save
    for other in "$S"/others/*; do [ ! -e "$other" ] || echo ActiveState=inactive >> "$other"; done;;
  start)
    if [ "$sub" = auto-restart ] || [ "$active" = activating ]; then exit 0; fi
    if [ -e ROOT/k3s/.belay-put-back ]; then active=inactive; save; exit 0; fi
    invocation=$((invocation + 1)); active=active; sub=running; result=success; save
    if [ -e "$S/on-start" ]; then . "$S/on-start"; save; fi;;
  esac;;
esac
"#;

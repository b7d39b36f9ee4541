//! Reads from `/proc/net/tcp` and `tcp6` which sockets listen.
//!
//! The kernel lists the listeners first (its `proc_net_tcp.rst`). For the connections after them it walks a hash table
//! that grows with the machine's memory, so no more is read than is needed.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

/// The kernel's code for the state LISTEN.
const LISTEN: &str = "0A";
/// The kernel makes as many lines as a read has room for. This is about one.
const LINE: usize = 128;

/// The sockets that listen on one of `ports`: port and inode.
pub(crate) fn listeners(proc: &Path, ports: &[u16]) -> Vec<(u16, u64)> {
    if ports.is_empty() {
        return Vec::new();
    }
    all_listeners(proc).into_iter().flatten().filter(|(port, _)| ports.contains(port)).collect()
}

/// Fails if there is no table.
pub(crate) fn is_listened_on(proc: &Path, port: u16) -> io::Result<bool> {
    Ok(all_listeners(proc)?.any(|(it, _)| it == port))
}

/// One table may be missing. That of IPv6 comes first, because Go listens there for both families.
fn all_listeners(proc: &Path) -> io::Result<impl Iterator<Item = (u16, u64)>> {
    let tables = match ["net/tcp6", "net/tcp"].map(|name| File::open(proc.join(name))) {
        [Err(_), Err(error)] => return Err(error),
        tables => tables,
    };
    let rows = |table| BufReader::with_capacity(LINE, table).lines().skip(1);
    Ok(tables.into_iter().flatten().flat_map(move |table| rows(table).map_while(|row| listener(&row.ok()?))))
}

/// Port and inode of a row, if its socket listens: `   0: 0100007F:192B 00000000:0000 0A …`.
fn listener(row: &str) -> Option<(u16, u64)> {
    let mut words = row.split_ascii_whitespace();
    let (local, state, inode) = (words.nth(1)?, words.nth(1)?, words.nth(5)?);
    let port = u16::from_str_radix(local.rsplit_once(':')?.1, 16).ok()?;
    (state == LISTEN).then_some((port, inode.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    const HEAD: &str =
        "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";

    fn row(local: &str, state: &str) -> String {
        format!("   0: {local} 00000000:0000 {state} 00000000:00000000 00:00000000 00000000 0 0 77 1\n")
    }

    #[test]
    fn only_a_listener_counts() {
        assert_eq!(listener(&row("0100007F:192B", "0A")), Some((6443, 77)));
        assert_eq!(listener(&row("00000000000000000000000000000000:192B", "0A")), Some((6443, 77)));
        assert_eq!(listener(&row("0100007F:192B", "01")), None, "a connection");
        for other in [HEAD, "", "  1:", "x x x 0A", &row("0100007F:zz", "0A")] {
            assert_eq!(listener(other), None, "{other}");
        }
    }

    #[test]
    fn both_tables_are_read_and_one_may_be_missing() {
        let dir = tempfile::tempdir().unwrap();
        let proc = dir.path();
        std::fs::create_dir(proc.join("net")).unwrap();
        assert!(is_listened_on(proc, 6443).is_err(), "nothing is known without a table");
        std::fs::write(proc.join("net/tcp6"), [HEAD, &row("0:192B", "01")].concat()).unwrap();
        assert!(!is_listened_on(proc, 6443).unwrap());
        std::fs::write(proc.join("net/tcp"), [HEAD, &row("0:16", "0A"), &row("0:192B", "0A")].concat()).unwrap();
        assert!(is_listened_on(proc, 6443).unwrap());
        assert!(!is_listened_on(proc, 6444).unwrap());
        assert_eq!(listeners(proc, &[6443, 6444]), [(6443, 77)]);
    }

    #[test]
    fn the_kernel_lists_a_listener_before_older_connections() {
        let older = TcpListener::bind("127.0.0.1:0").unwrap();
        let _connections: Vec<_> = (0..20).map(|_| TcpStream::connect(older.local_addr().unwrap()).unwrap()).collect();
        let newer = TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(is_listened_on(Path::new("/proc"), newer.local_addr().unwrap().port()).unwrap());
    }
}

/// The CPU architectures that K3s publishes binaries for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum Architecture {
    Amd64,
    Arm64,
    Arm,
}

impl Architecture {
    /// Reads the architecture from the first 20 bytes of an ELF binary. To find out which build a node runs, inspect its K3s
    /// binary instead of its kernel: a Raspberry Pi often runs 32-bit binaries on a 64-bit kernel.
    #[must_use]
    pub fn of_program(header: &[u8]) -> Option<Self> {
        if !header.starts_with(b"\x7fELF") {
            return None;
        }
        // The field `e_machine` of the ELF header, in little-endian order.
        let machine = header.get(18..20)?;
        match machine {
            [62, 0] => Some(Self::Amd64),
            [183, 0] => Some(Self::Arm64),
            [40, 0] => Some(Self::Arm),
            _ => None,
        }
    }

    /// Reads the architecture from the output of `uname -m`.
    #[must_use]
    pub fn of_kernel(machine: &str) -> Option<Self> {
        match machine {
            "x86_64" | "amd64" => Some(Self::Amd64),
            "aarch64" | "arm64" => Some(Self::Arm64),
            "armv7l" | "armv8l" | "arm" => Some(Self::Arm),
            _ => None,
        }
    }

    /// The name in facts and in K3s' `sha256sum-….txt`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    /// The name that Debian and K3s' release files use.
    #[must_use]
    pub const fn debian(self) -> &'static str {
        match self {
            Self::Amd64 | Self::Arm64 => self.name(),
            Self::Arm => "armhf",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_architecture_is_read_from_programs_but_not_from_scripts() {
        let header = |machine: u8| [b"\x7fELF\x01\x01\x01\0\0\0\0\0\0\0\0\0\x02\0".as_slice(), &[machine, 0]].concat();
        let name_of = |machine| Architecture::of_program(&header(machine)).map(Architecture::name);
        assert_eq!([62, 183, 40, 8].map(name_of), [Some("amd64"), Some("arm64"), Some("arm"), None]);
        assert_eq!(Architecture::of_program(b"#!/bin/sh\nexec k3s \"$@\"\n"), None);
        assert_eq!(Architecture::of_program(b"\x7fELF"), None);
    }
}

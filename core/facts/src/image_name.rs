/// The registry of an image whose name specifies none.
const DEFAULT_REGISTRY: &str = "docker.io";

/// The name of a container image with a tag, in the full form in which containerd lists it.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}/{}:{}", self.registry, self.path, self.tag)]
pub struct ImageName {
    registry: String,
    /// Such as `rancher/klipper-lb`.
    path: String,
    tag: String,
}

impl ImageName {
    /// Parses an image name from a pod spec. `None` if it has no tag, has a digest, or is not a valid image name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '/' | ':' | '[' | ']');
        if !text.chars().all(is_plain) || text.starts_with('-') {
            return None;
        }
        let (name, tag) = text.rsplit_once(':')?;
        if tag.is_empty() || tag.contains('/') || name.split('/').any(str::is_empty) {
            return None;
        }
        let (registry, path) = match name.split_once('/') {
            Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (host, path),
            _ => (DEFAULT_REGISTRY, name),
        };
        let folder = if registry == DEFAULT_REGISTRY && !path.contains('/') { "library/" } else { "" };
        Some(Self { registry: registry.to_owned(), path: format!("{folder}{path}"), tag: tag.to_owned() })
    }

    /// The last part of its path, such as `klipper-lb`.
    #[must_use]
    pub fn short(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    #[must_use]
    pub fn tag(&self) -> &str {
        &self.tag
    }

    /// Whether this is some version of `original`. It may come from another registry or a folder in one, as with K3s'
    /// option `system-default-registry`.
    #[must_use]
    pub fn is_version_of(&self, original: &Self) -> bool {
        self.path.strip_suffix(&original.path).is_some_and(|folder| folder.is_empty() || folder.ends_with('/'))
    }

    /// Returns the image `original`, relocated to the registry and folder of this image.
    #[must_use]
    pub fn beside(&self, original: &Self) -> Self {
        let folder = self.path.strip_suffix(self.short()).unwrap_or_default();
        Self {
            registry: self.registry.clone(),
            path: format!("{folder}{}", original.short()),
            tag: original.tag.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn name(text: &str) -> ImageName {
        ImageName::parse(text).unwrap()
    }

    #[test]
    fn a_name_gets_the_form_in_which_containerd_lists_it() {
        assert_eq!(name("rancher/klipper-lb:v0.4.17").to_string(), "docker.io/rancher/klipper-lb:v0.4.17");
        assert_eq!(name("busybox:1").to_string(), "docker.io/library/busybox:1");
        assert_eq!(name("nas:5000/rancher/pause:3.6").to_string(), "nas:5000/rancher/pause:3.6");
        for other in ["busybox", "nas:5000/busybox", "a/b:1@sha256:00", "--debug:1", "a b:1", "a//b:1", ""] {
            assert_eq!(ImageName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn an_image_of_a_release_is_found_in_a_registry_of_the_user() {
        let (own, new) = (name("nas.example/hub/rancher/klipper-lb:v1"), name("docker.io/rancher/klipper-lb:v2"));
        assert!(own.is_version_of(&new));
        assert!(!name("notrancher/klipper-lb:v1").is_version_of(&new));
        assert_eq!(own.beside(&new).to_string(), "nas.example/hub/rancher/klipper-lb:v2");
    }

    proptest! {
        #[test]
        fn the_full_form_names_the_same_image(text in "[a-c./:@ -]{0,12}") {
            if let Some(image) = ImageName::parse(&text) {
                prop_assert_eq!(ImageName::parse(&image.to_string()), Some(image));
            }
        }
    }
}

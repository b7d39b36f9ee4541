//! The add-ons that Belay recognises by their images (`knowledge/software.toml`).

use belay_facts::WorkloadImage;
use serde::Deserialize;

use crate::findings::error::KnowledgeError;
use crate::tables::software_version::SoftwareVersion;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KnownAddOn {
    pub id: String,
    pub name: String,
    images: Vec<String>,
    #[serde(default)]
    label_only: bool,
}

impl KnownAddOn {
    pub(crate) fn parse_all(text: &str) -> Result<Vec<Self>, KnowledgeError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct File {
            add_on: Vec<KnownAddOn>,
        }
        let error = |source| KnowledgeError::Toml { file: "software.toml".to_owned(), source: Box::new(source) };
        Ok(toml::from_str::<File>(text).map_err(error)?.add_on)
    }

    pub(crate) fn runs_as(&self, image: &WorkloadImage) -> bool {
        // Rancher's mirrored images have the original path in a single segment, as in `rancher/mirrored-calico-node`.
        let mirrored_name = image.name.rsplit('/').next().filter(|last| last.starts_with("mirrored-"));
        self.images.iter().any(|suffix| {
            image.name.strip_suffix(suffix.as_str()).is_some_and(|before| before.is_empty() || before.ends_with('/'))
                || mirrored_name
                    .is_some_and(|mirrored_name| mirrored_name.ends_with(&format!("-{}", suffix.replace('/', "-"))))
        })
    }

    pub(crate) fn version_in(&self, image: &WorkloadImage) -> Option<SoftwareVersion> {
        let of_tag = if self.label_only { None } else { SoftwareVersion::parse(&image.tag) };
        of_tag.or_else(|| SoftwareVersion::parse(image.version_label.as_deref()?))
    }
}

//! Maps the image names in the manifests to the binary under test and the installed HAProxy builds.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use haptic_test_support::tools;
use serde_json::{Map, Value, json};

use crate::{HaproxyBuild, binary, builds, cluster::tool};

/// The HAProxy versions that validate renders. They are also the tags of the HAProxy image.
pub(super) const VERSIONS: [&str; 3] = ["3.0", "3.2", "3.4"];

const USER: u32 = 65532;

/// Writes the image table. `haptic` is the controller, with every HAProxy build under /opt/haproxy.
/// `haptic-haproxy:VERSION` is the same binary with that HAProxy in its `PATH`. `demo` is built in. If the
/// previous release has been built, its images have the same names with the prefix `previous/`.
pub(super) fn write(path: &Path, further: Map<String, Value>) -> Result<()> {
    let haptic = fs::canonicalize(binary())
        .with_context(|| format!("{} is missing: run `make build-tests`", binary().display()))?;
    let mut images = test_images(&haptic)?;
    images.extend(further);
    let previous = previous_release().join("haptic");
    if previous.exists() {
        images.extend(
            test_images(&previous)?
                .into_iter()
                .map(|(name, image)| (format!("previous/{name}"), image)),
        );
    }
    let binds = json!({ "/haptic-traffic": tool("haptic-traffic") });
    images.insert(
        "haptic-traffic".to_owned(),
        json!({ "entrypoint": ["/haptic-traffic"], "user": USER, "binds": binds }),
    );
    fs::write(path, Value::Object(images).to_string()).with_context(|| format!("write {}", path.display()))
}

/// Returns the directory in which `make previous-release` puts the binary and the charts of the previous release.
pub fn previous_release() -> PathBuf {
    tools::cache().join("previous-release")
}

/// Returns the images that `make cluster-images` has built, under the names of [`test_images`].
pub fn built_images() -> Map<String, Value> {
    let layout = tools::cache().join("cluster-images/images");
    let version = env!("CARGO_PKG_VERSION");
    let image = |reference: String| json!({ "layout": layout, "reference": reference });

    let mut images = Map::from_iter([("haptic".to_owned(), image(format!("haptic:{version}")))]);
    for haproxy in VERSIONS {
        let reference = format!("haptic-haproxy:{version}-{haproxy}");
        images.insert(format!("haptic-haproxy:{haproxy}"), image(reference));
    }
    images
}

/// Returns the controller and HAProxy images of one haptic binary. They mount it, so that they start at once.
pub fn test_images(haptic: &Path) -> Result<Map<String, Value>> {
    let mut images = Map::new();
    let mut binds = json!({ "/haptic": haptic });
    for build in builds(&VERSIONS) {
        let home = home(&build)?;
        let host_path = home.clone();
        let mount_point = format!("/opt/haproxy/{}", build.version);
        // The binary refers to its loader and libraries by absolute path.
        binds[&mount_point] = json!(home);
        binds[&host_path] = json!(home);
        images.insert(
            format!("haptic-haproxy:{}", build.version),
            json!({
                "entrypoint": ["/haptic"], "args": ["agent"], "user": USER,
                "env": { "PATH": "/opt/haproxy:/usr/local/bin:/usr/bin:/bin" },
                "binds": { "/haptic": haptic, "/opt/haproxy": home, &host_path: home },
            }),
        );
    }
    let newest = images.get(&format!("haptic-haproxy:{}", VERSIONS[2])).cloned();
    images.insert("haptic-haproxy".to_owned(), newest.unwrap_or_default());
    images.insert(
        "haptic".to_owned(),
        json!({ "entrypoint": ["/haptic"], "user": USER, "binds": binds }),
    );
    Ok(images)
}

/// Returns the directory that holds the binary and its libraries.
fn home(build: &HaproxyBuild) -> Result<String> {
    let real = fs::canonicalize(&build.path).with_context(|| format!("find {}", build.path.display()))?;
    let home = real.parent().context("the binary has no parent directory")?;
    Ok(home.to_string_lossy().into_owned())
}

//! The make targets announce a long build, and only a long one.

use std::{
    fs::{self, File, Permissions},
    os::unix::fs::PermissionsExt as _,
    process::Command,
    time::{Duration, SystemTime},
};

use anyhow::{Result, ensure};
use haptic_e2e::CommandOutput;

use crate::new_user::repository;

#[test]
fn a_build_is_announced_unless_its_binary_is_current() -> Result<()> {
    let target = tempfile::tempdir()?;
    let announces = |profile: &str| -> Result<bool> {
        let mut script = Command::new(repository().join("xtask/scripts/announce-build.sh"));
        let ran = CommandOutput::capture(script.arg(profile).env("CARGO_TARGET_DIR", target.path()))?;
        ensure!(ran.code == 0, "{ran:?}");
        Ok(ran.err.contains(" minutes"))
    };
    for profile in ["release", "dist", "debug"] {
        assert!(announces(profile)?, "the first {profile} build");
        fs::create_dir(target.path().join(profile))?;
        let binary = File::create(target.path().join(profile).join("haptic"))?;
        binary.set_permissions(Permissions::from_mode(0o755))?;
        binary.set_modified(SystemTime::now() + Duration::from_hours(1))?;
        assert!(!announces(profile)?, "a current {profile} build");
        // Only link-time optimisation makes a rebuild long.
        binary.set_modified(SystemTime::UNIX_EPOCH)?;
        assert_eq!(announces(profile)?, profile == "dist", "an outdated {profile} build");
    }
    Ok(())
}

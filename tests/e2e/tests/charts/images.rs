//! Tests the Containerfiles without a container engine: checks their text, and that the root file system they assemble
//! runs both programs without any file from the host.

use std::{collections::BTreeSet, fs, os::unix::fs::symlink, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{binary, builds};

use crate::helm::root;

/// A Containerfile instruction, with continuation lines joined.
struct Instruction {
    name: String,
    arguments: String,
}

const PACKAGE_DATABASE: &str = "var/lib/dpkg/status.d";

/// The valid instructions. Any other name is an error.
const KNOWN: [&str; 11] = [
    "ARG",
    "COPY",
    "ENTRYPOINT",
    "CMD",
    "ENV",
    "EXPOSE",
    "FROM",
    "LABEL",
    "RUN",
    "USER",
    "WORKDIR",
];

fn instructions(text: &str) -> Result<Vec<Instruction>> {
    let mut joined = String::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        match line.strip_suffix('\\') {
            Some(line) => joined += line,
            None => joined += &format!("{line}\n"),
        }
    }
    let mut found = Vec::new();
    for line in joined.lines().filter(|line| !line.trim().is_empty()) {
        let (name, arguments) = line
            .trim()
            .split_once(' ')
            .with_context(|| format!("`{line}` has no arguments"))?;
        ensure!(KNOWN.contains(&name), "unknown instruction `{name}`: {line}");
        found.push(Instruction {
            name: name.to_owned(),
            arguments: arguments.trim().to_owned(),
        });
    }
    Ok(found)
}

/// Returns the name of every `${NAME}` in `text`.
fn variables(text: &str) -> impl Iterator<Item = &str> {
    text.split("${")
        .skip(1)
        .filter_map(|rest| rest.split(['}', ':']).next())
}

fn check(name: &str) -> Result<()> {
    let path = root().join("charts/images").join(name);
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let found = instructions(&text)?;
    let mut known = BTreeSet::new();
    let mut stages = BTreeSet::new();
    for Instruction {
        name: instruction,
        arguments,
    } in &found
    {
        match instruction.as_str() {
            "ARG" => {
                known.insert(arguments.split('=').next().unwrap_or_default().to_owned());
            }
            "ENV" => known.extend(arguments.split('=').next().map(str::to_owned)),
            "FROM" => {
                let image = arguments
                    .split(' ')
                    .find(|word| !word.starts_with("--"))
                    .context("FROM has no image")?;
                let pinned = image == "scratch" || image.contains(':');
                ensure!(
                    pinned || stages.contains(image),
                    "{name}: `{image}` is not pinned to a version"
                );
                stages.extend(arguments.split_once(" AS ").map(|(_, stage)| stage.to_owned()));
            }
            "COPY" => {
                let from = arguments.split(' ').find_map(|word| word.strip_prefix("--from="));
                ensure!(
                    from.is_none_or(|stage| stages.contains(stage)),
                    "{name}: no stage {from:?}"
                );
            }
            _ => {}
        }
        for variable in variables(arguments) {
            ensure!(
                known.contains(variable),
                "{name}: `{variable}` is not defined: {arguments}"
            );
        }
    }
    let is_offline = found.iter().all(|instruction| {
        instruction.name != "RUN" && (instruction.name != "FROM" || instruction.arguments == "scratch")
    });
    ensure!(is_offline, "{name} needs a base image or a container runtime");
    ensure!(!text.contains("latest"), "{name} uses the `latest` tag");
    let last = |wanted: &str| {
        found
            .iter()
            .rev()
            .find(|instruction| instruction.name == wanted)
            .map(|instruction| instruction.arguments.as_str())
    };
    let user = last("USER").context("the image sets no USER")?;
    let number: u32 = user
        .split(':')
        .next()
        .unwrap_or_default()
        .parse()
        .with_context(|| format!("`{user}`"))?;
    ensure!(number == 65532, "{name} runs as {user}, but the charts expect 65532");
    ensure!(
        last("ENTRYPOINT") == Some("[\"/haptic\"]"),
        "{name}: the charts expect /haptic as the entrypoint"
    );
    ensure!(
        last("ENV").is_some_and(|variable| variable.starts_with("PATH=/usr/local/bin:")),
        "{name}: the manual expects haptic in PATH"
    );
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn images_are_non_root_and_need_no_base_image() -> Result<()> {
    check("haptic.Containerfile")?;
    check("haptic-haproxy.Containerfile")
}

/// Runs a program in a chroot of the image, as the image's user, and returns its stdout.
fn run_in_image(image: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new("chroot");
    command
        .args(["--userspec=65532:65532", "--groups="])
        .arg(image)
        .args(arguments);
    command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    let output = command.output().context("run chroot")?;
    ensure!(
        output.status.success(),
        "{arguments:?} in the image: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).context("decode stdout")
}

/// Links the builds of `haproxies` into a new directory, and gives each the record of one package.
fn with_package_records(haproxies: &Path, versions: &[&str]) -> Result<tempfile::TempDir> {
    let directory = tempfile::tempdir()?;
    for version in versions {
        let build = directory.path().join(version);
        let database = build.join("records").join(PACKAGE_DATABASE);
        fs::create_dir_all(&database)?;
        fs::write(database.join(format!("haproxy_{version}")), "Package: haproxy\n")?;

        for name in ["haproxy", "lib"] {
            symlink(haproxies.join(version).join(name), build.join(name))?;
        }
    }
    Ok(directory)
}

#[test]
#[ignore = "make test-cluster"]
fn image_root_contains_all_runtime_dependencies() -> Result<()> {
    let world_readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    let image = tempfile::Builder::new()
        .permissions(world_readable)
        .tempdir()
        .context("create a temporary directory")?;
    let versions = ["3.0", "3.2", "3.4"];
    let newest = fs::canonicalize(&builds(&["3.4"])[0].path).context("find HAProxy")?;
    let haproxies = newest
        .ancestors()
        .nth(2)
        .context("the HAProxy build is not in a version directory")?;
    let haproxies = with_package_records(haproxies, &versions)?;
    let mut command = Command::new(root().join("charts/images/assemble.sh"));
    command
        .arg(image.path())
        .arg(binary())
        .arg(haproxies.path())
        .args(versions);
    let output = command.output().context("run assemble.sh")?;
    ensure!(
        output.status.success(),
        "assemble.sh: {}",
        String::from_utf8_lossy(&output.stderr)
    );

    assert!(run_in_image(image.path(), &["/usr/local/bin/haptic", "version"])?.starts_with("haptic "));
    assert_eq!(
        fs::read_dir(image.path().join(PACKAGE_DATABASE))?.count(),
        versions.len()
    );

    let system_ca = "frontend a\n bind 127.0.0.1:80\n default_backend b\n\
                     backend b\n server s 127.0.0.1:443 ssl verify required ca-file @system-ca\n";
    fs::write(image.path().join("tmp/system-ca.cfg"), system_ca)?;
    // A container runtime provides /dev/null, which HAProxy opens at startup.
    fs::create_dir(image.path().join("dev"))?;
    let null = fs::File::create(image.path().join("dev/null"))?;
    null.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666))?;
    for version in versions {
        let haproxy = format!("/opt/haproxy/{version}/haproxy");
        run_in_image(image.path(), &[&haproxy, "-c", "-f", "/tmp/system-ca.cfg"])?;
        let stdout = run_in_image(image.path(), &[&haproxy, "-vv"])?;
        assert!(stdout.starts_with(&format!("HAProxy version {version}.")), "{stdout}");
        // The annotation libraries need these for policies, password hashes and regular expressions.
        for feature in ["+LUA", "+LIBCRYPT", "+PCRE2"] {
            assert!(
                stdout.split_whitespace().any(|word| word == feature),
                "HAProxy {version} lacks {feature}"
            );
        }
    }
    assert!(!image.path().join("bin").exists(), "the image must not contain a shell");
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn detects_errors_in_a_containerfile() {
    assert!(instructions("FORM debian:12\n").is_err());
    assert_eq!(variables("a ${ONE} ${TWO:-x}").collect::<Vec<_>>(), ["ONE", "TWO"]);
}

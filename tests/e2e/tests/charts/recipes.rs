//! Runs the pages in `docs/recipes` as they stand. `tests/cases/recipes/README.md` describes how, and has the setup.

mod page;
mod shell;

use std::{collections::BTreeMap, env, fs, path::PathBuf, time::Instant};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::cluster::{Cluster, tool};
use regex::Regex;
use serde_json::{Map, Value, json};

use self::{
    page::{Block, BlockKind, Page},
    shell::Shell,
};
use crate::helm::{documents, identity, root};

/// A page, and the further steps of its test.
struct Recipe {
    name: String,
    page: Page,
    test: Page,
}

/// A shell with the steps that all recipes share.
struct Runner {
    shell: Shell,
    index: Page,
    setup: Page,
}

const FORMS: [&str; 2] = ["Ingress", "Gateway API"];
const CHECK: &str = "Check the result";
const BEFORE_PAGE: &str = "Before the page";
const BEFORE_CHECK: &str = "Before the check";
const AFTER_CHECK: &str = "After the check";
const PROGRAMS: &str = "Programs";
const OFFLINE: &str = "Without a cluster";
const QUICK_START: &str = "The end of the quick start";

#[test]
#[ignore = "make test-cluster"]
fn every_recipe_shows_its_result() -> Result<()> {
    let recipes = Recipe::all()?;
    for Recipe { name, page, test } in &recipes {
        let checks = page.section(CHECK);
        let check = checks.iter().find(|block| block.kind == BlockKind::Console);
        let prompts = check
            .with_context(|| format!("{name}.md has no console block under `{CHECK}`"))?
            .prompts()?;
        ensure!(
            prompts.iter().any(|prompt| !prompt.output.is_empty()),
            "{name}.md shows no output"
        );
        for Block { heading, location, .. } in &test.blocks {
            let (step, form) = heading.split_once(": ").unwrap_or((heading, FORMS[0]));
            let is_known = [BEFORE_PAGE, OFFLINE].contains(&heading.as_str())
                || ([BEFORE_CHECK, AFTER_CHECK].contains(&step) && FORMS.contains(&form));
            ensure!(is_known, "{location}: no test runs the section `{heading}`");
        }
    }
    for name in page_names("tests/cases/recipes")? {
        ensure!(
            recipes.iter().any(|recipe| recipe.name == name),
            "tests/cases/recipes/{name}.md has no recipe"
        );
    }
    Ok(())
}

/// Validates all recipes in one run, so each form gets a namespace and a host of its own.
#[test]
#[ignore = "make test-cluster"]
fn manifests_and_values_have_no_findings() -> Result<()> {
    let runner = Runner::open(&[PROGRAMS, OFFLINE])?;
    let Runner { shell, setup, .. } = &runner;
    let shop = Regex::new(r"\bshop\b")?;
    let mut objects = BTreeMap::new();
    let mut values = String::new();
    // `ci` has an error on purpose, `countries` needs a server, the next two a build, and the last three a cluster.
    for recipe in Recipe::all()?.iter().filter(|recipe| {
        ![
            "ci",
            "countries",
            "first-plugin",
            "require-login",
            "route-rules",
            "move-a-host",
            "two-releases",
        ]
        .contains(&recipe.name.as_str())
    }) {
        for (number, form) in recipe.forms().into_iter().enumerate() {
            let namespace = format!("{}-{number}", recipe.name);
            let blocks = [
                setup.section(QUICK_START),
                recipe.start(),
                recipe.page.section(form),
                recipe.test.section(OFFLINE),
            ];
            for block in blocks.concat() {
                let mut text = shop.replace_all(&block.text, &namespace).into_owned();
                match block.kind {
                    BlockKind::Manifests => {}
                    BlockKind::Script => {
                        shell
                            .run(&format!("echo {{}} >created.yaml\n{text}"))
                            .context(block.location.clone())?;
                        text = fs::read_to_string(shell.path("created.yaml"))?;
                    }
                    BlockKind::Values => {
                        fs::write(shell.path(&format!("{namespace}.yaml")), text)?;
                        values.push_str(&format!(" --values {namespace}.yaml"));
                        continue;
                    }
                    BlockKind::Console => continue,
                }
                let created = documents(&text)?
                    .into_iter()
                    .filter(|object| object["kind"].is_string());
                objects.extend(created.map(|object| (identity(&object), object)));
            }
        }
    }
    fs::write(
        shell.path("objects.json"),
        objects.values().map(|object| format!("{object}\n")).collect::<String>(),
    )?;
    shell.run(&format!(
        "helm template haptic charts/haptic --namespace haptic --set gateway.enabled=true {values} \
         --api-versions gateway.networking.k8s.io/v1/GatewayClass >release.yaml
         haptic validate release.yaml objects.json --requests never --output json >report.json"
    ))?;
    let report: Value = serde_json::from_str(&fs::read_to_string(shell.path("report.json"))?)?;
    assert_eq!(report["findings"], json!([]));
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn ci_recipe_runs_without_a_cluster() -> Result<()> {
    let runner = Runner::open(&[PROGRAMS, OFFLINE])?;
    let recipe = Recipe::read("ci")?;
    runner.run(&recipe.start())?;
    FORMS.into_iter().try_for_each(|form| runner.run(&recipe.steps(form)))
}

#[test]
#[ignore = "make test-recipes"]
#[allow(clippy::print_stderr, reason = "the test takes minutes, and reports its progress")]
fn every_recipe_runs_in_a_cluster() -> Result<()> {
    let selected = env::var("RECIPES").unwrap_or_default();
    let mut recipes = selected
        .split_whitespace()
        .map(Recipe::read)
        .collect::<Result<Vec<_>>>()?;
    if recipes.is_empty() {
        recipes = Recipe::all()?;
    }
    let runner = Runner::open(&[PROGRAMS])?;
    let cluster = Cluster::start_with(images(&runner.shell)?, &["--load-balancers"])?;
    runner.shell.set("KUBECONFIG", cluster.kubeconfig())?;
    for heading in ["The cluster", QUICK_START] {
        runner
            .run(&runner.setup.section(heading))
            .with_context(|| runner.diagnose())?;
    }
    let mut failed = Vec::new();
    for recipe in &recipes {
        let start = Instant::now();
        match runner.run_in_cluster(recipe) {
            Ok(()) => eprintln!("ok   {} ({} s)", recipe.name, start.elapsed().as_secs()),
            Err(error) => {
                eprintln!("FAIL {}: {error:#}\n{}", recipe.name, runner.diagnose());
                failed.push(recipe.name.as_str());
            }
        }
    }
    ensure!(
        failed.is_empty(),
        "run the failed recipes again with: make test-recipes RECIPES='{}'",
        failed.join(" ")
    );
    Ok(())
}

/// Maps the images of the recipes and of the setup to programs of this machine.
fn images(shell: &Shell) -> Result<Map<String, Value>> {
    let find = |command: &str| anyhow::Ok(PathBuf::from(shell.run(command)?.trim()));
    let node = find("node --print process.execPath")?;
    let redis = find("command -v valkey-server || command -v redis-server")?;
    let modules = find(r#"realpath -e "$CACHE/oidc-provider/node_modules""#).context("run `make oidc-provider`")?;
    let script = root().join("tests/tools/oidc-provider/recipes.mjs");
    let images = json!({
        "provider": {
            "entrypoint": ["/node", "/provider/recipes.mjs"],
            "binds": { "/node": node, "/provider/recipes.mjs": script, "/provider/node_modules": modules },
        },
        "quay.io/oauth2-proxy/oauth2-proxy": {
            "entrypoint": ["/oauth2-proxy"], "user": 65532, "env": { "SSL_CERT_FILE": "/ca.crt" },
            "binds": { "/oauth2-proxy": tool("oauth2-proxy"), "/ca.crt": shell.path("public-ca.crt") },
        },
        "registry.k8s.io/gateway-api/echo-basic": {
            "entrypoint": ["/echo-basic"], "user": 65532,
            "binds": { "/echo-basic": tool("gateway-conformance").join("echo-basic") },
        },
        "cert-manager": crate::cert_manager::image(),
        "redis": { "entrypoint": ["/redis-server"], "user": 65532, "binds": { "/redis-server": redis } },
    });
    Ok(serde_json::from_value(images)?)
}

/// Lists the pages of a directory, except for its README.
fn page_names(directory: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root().join(directory))? {
        let file = entry?.file_name().to_string_lossy().into_owned();
        names.extend(
            file.strip_suffix(".md")
                .filter(|name| *name != "README")
                .map(str::to_owned),
        );
    }
    names.sort();
    Ok(names)
}

// === impl Recipe ===

impl Recipe {
    fn all() -> Result<Vec<Self>> {
        page_names("docs/recipes")?
            .iter()
            .map(|name| Self::read(name))
            .collect()
    }

    fn read(name: &str) -> Result<Self> {
        let page = Page::read(&format!("docs/recipes/{name}.md"))?;
        Ok(Self {
            name: name.to_owned(),
            page,
            test: Page::read_if_present(&format!("tests/cases/recipes/{name}.md"))?,
        })
    }

    /// Returns the page's forms. A page without any runs once, with the address of the Ingresses.
    fn forms(&self) -> Vec<&'static str> {
        let forms: Vec<_> = FORMS
            .into_iter()
            .filter(|form| !self.page.section(form).is_empty())
            .collect();
        if forms.is_empty() { vec![FORMS[0]] } else { forms }
    }

    /// Returns the blocks before the first form, which run once.
    fn start(&self) -> Vec<&Block> {
        let is_common = |block: &&Block| !FORMS.contains(&block.heading.as_str()) && block.heading != CHECK;
        self.page.blocks.iter().take_while(is_common).collect()
    }

    /// Returns the blocks of a form and all that follow the forms, with the test's own steps.
    fn steps(&self, form: &str) -> Vec<&Block> {
        let test = |step: &str| [self.test.section(step), self.test.section(&format!("{step}: {form}"))].concat();
        let rest = self.page.blocks[self.start().len()..].iter();
        let rest = rest.filter(|block| !FORMS.contains(&block.heading.as_str())).collect();
        [self.page.section(form), test(BEFORE_CHECK), rest, test(AFTER_CHECK)].concat()
    }
}

// === impl Runner ===

impl Runner {
    /// Opens a shell, and runs these sections of the setup.
    fn open(headings: &[&str]) -> Result<Self> {
        let index = Page::read("docs/recipes/README.md")?;
        let setup = Page::read("tests/cases/recipes/README.md")?;
        let runner = Self {
            shell: Shell::open()?,
            index,
            setup,
        };
        for heading in headings {
            runner.run(&runner.setup.section(heading))?;
        }
        Ok(runner)
    }

    fn run_in_cluster(&self, recipe: &Recipe) -> Result<()> {
        self.run(&[recipe.test.section(BEFORE_PAGE), recipe.start()].concat())?;
        for form in recipe.forms() {
            let blocks = [
                self.index.section(form),
                self.setup.section("Before each form"),
                recipe.steps(form),
            ];
            self.run(&blocks.concat()).context(form)?;
        }
        Ok(())
    }

    fn run(&self, blocks: &[&Block]) -> Result<()> {
        for block in blocks {
            let result = match block.kind {
                BlockKind::Manifests => self.apply(block, "recipe.yaml", "Applying manifests"),
                BlockKind::Values => self.apply(block, "recipe-values.yaml", "Applying chart values"),
                BlockKind::Script => self.shell.run(&block.text).map(drop),
                BlockKind::Console => self.shell.check(block),
            };
            result.context(block.location.clone())?;
        }
        Ok(())
    }

    /// Saves a block and applies it with the commands of a section of the recipes' README.
    fn apply(&self, block: &Block, file: &str, heading: &str) -> Result<()> {
        fs::write(self.shell.path(file), &block.text)?;
        let commands = self.index.section(heading);
        ensure!(
            !commands.is_empty(),
            "docs/recipes/README.md has no commands under `{heading}`"
        );
        self.run(&commands)
    }

    fn diagnose(&self) -> String {
        let output = |block: &Block| self.shell.run(&block.text).unwrap_or_else(|error| error.to_string());
        self.setup.section("After a failure").into_iter().map(output).collect()
    }
}

//! The example of `docs/haproxy/writing-a-library.md`, read from the page itself.

/// The files of the guide.
pub struct LibraryGuide {
    /// A Site and its EndpointSlice.
    pub site: String,
    pub config: String,
    pub library: String,
    pub crd: String,
    /// The commands to run in the parent of the directory `sites`.
    pub commands: Vec<&'static str>,
}

const PAGE: &str = include_str!("../../../docs/haproxy/writing-a-library.md");

impl LibraryGuide {
    pub fn read() -> Self {
        let page = PAGE
            .split_once("## Routes with policies")
            .map_or(PAGE, |(first_example, _)| first_example);
        let blocks = |start: &'static str| {
            page.split(start)
                .skip(1)
                .filter_map(|rest| Some(rest.split_once("```")?.0))
        };
        let yaml: Vec<&str> = blocks("```yaml\n").collect();
        let [site, config, library @ .., crd] = yaml.as_slice() else {
            panic!("the guide has too few YAML blocks")
        };
        Self {
            site: (*site).to_owned(),
            config: (*config).to_owned(),
            library: library.concat(),
            crd: (*crd).to_owned(),
            commands: blocks("```sh\n").flat_map(str::lines).collect(),
        }
    }
}

//! Splits map files, pattern files and crt-lists into entries the way HAProxy's file readers do. The runtime API neither
//! skips comments nor trims, so the client must.

const BLANKS: [char; 2] = [' ', '\t'];

/// One line of a crt-list, or of the output of `show ssl crt-list`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CrtListLine<'a> {
    /// The first word. `show ssl crt-list -n` appends `:` and the line number to it.
    pub(crate) certificate: &'a str,
    /// The text between the brackets.
    pub(crate) options: &'a str,
    pub(crate) sni: Vec<&'a str>,
}

/// Returns the patterns of a `-f` file. Only a `#` in the first column starts a comment, and trailing blanks are part
/// of the pattern.
pub(crate) fn patterns(content: &str) -> impl Iterator<Item = &str> {
    content
        .split('\n')
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.trim_start_matches(BLANKS).split(['\r', '\0']).next())
        .filter(|pattern| !pattern.is_empty())
}

/// Returns the keys and values of a map file. A value may be empty.
pub(crate) fn map_entries(content: &str) -> impl Iterator<Item = (&str, &str)> {
    patterns(content).map(|line| {
        let (key, value) = line.split_once(BLANKS).unwrap_or((line, ""));
        (key, value.trim_matches(BLANKS))
    })
}

/// Returns the keys and values in the output of `show map`, whose lines are `ADDRESS KEY VALUE`.
pub(crate) fn dumped_entries(dump: &str) -> impl Iterator<Item = (&str, &str)> {
    dump.lines().filter_map(|line| line.split_once(' ')?.1.split_once(' '))
}

pub(crate) fn crt_list(content: &str) -> impl Iterator<Item = CrtListLine<'_>> {
    content
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| {
            let line = line.trim_start();
            let (certificate, rest) = line.split_at(line.find([' ', '\t', '[']).unwrap_or(line.len()));
            let bracketed = rest
                .trim_start()
                .strip_prefix('[')
                .and_then(|rest| rest.split_once(']'));
            let (options, sni) = bracketed.unwrap_or(("", rest));
            (!certificate.is_empty()).then(|| CrtListLine {
                certificate,
                options,
                sni: sni.split_whitespace().collect(),
            })
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_column_starts_a_comment() {
        let content = "# title\n\n  # kept \r\n\ta  b c \n";
        assert_eq!(patterns(content).collect::<Vec<_>>(), ["# kept ", "a  b c "]);
        assert_eq!(map_entries(content).collect::<Vec<_>>(), [("#", "kept"), ("a", "b c")]);
    }

    #[test]
    fn crt_list_options_and_names_are_optional() {
        let lines: Vec<_> = crt_list("# ssl/l\nssl/a.pem:1 [alpn h2 ] a.test !b.test\n\nssl/b.pem\n").collect();
        let first = CrtListLine {
            certificate: "ssl/a.pem:1",
            options: "alpn h2 ",
            sni: vec!["a.test", "!b.test"],
        };
        assert_eq!(
            lines,
            [
                first,
                CrtListLine {
                    certificate: "ssl/b.pem",
                    options: "",
                    sni: Vec::new()
                }
            ]
        );
    }
}

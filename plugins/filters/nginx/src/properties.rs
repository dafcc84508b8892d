//! Tests of the limits, and of properties that hold for any text.

use serde_json::Value;

use crate::{
    model::{Block, Rule, Snippet},
    regex,
    translate::{BlockKind, snippet},
    variables::Variables,
};

const DIRECTIVES: &str = "return 200 %;|return 302 %;|rewrite % %;|set $a %;|add_header % %;|proxy_set_header A %;|\
    more_set_headers %;|allow %;|if ($uri ~ %) { return 403; }|if ($a = %) { add_header A %; }|\
    location % { deny all; }|% %;";
const PIECES: &str = "a a a / 1 é $ $ $a $host ${uri} ${ $1 \\ \\n \\x \\Q \\E \\1 \" ' # ; { } {2} {9,1} ( ) (? \
    (?<n> (?<= [ ] [: :] ^ - * + ? | : \n \0 10.0.0.1/";

/// A xorshift generator with a fixed seed.
struct Random(u32);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 17;
        self.0 ^= self.0 << 5;
        self.0 as usize % limit
    }

    fn pick(&mut self, list: &'static str, separator: char) -> &'static str {
        let items: Vec<_> = list.split(separator).collect();
        items[self.below(items.len())]
    }

    fn word(&mut self) -> String {
        (0..=self.below(5)).map(|_| self.pick(PIECES, ' ')).collect()
    }

    fn directive(&mut self) -> String {
        let mut text = String::new();
        for char in self.pick(DIRECTIVES, '|').chars() {
            match char {
                '%' if self.below(4) == 0 => text.push_str(&self.word()),
                '%' => text.push_str(&format!("\"{}\"", self.word())),
                _ => text.push(char),
            }
        }
        text
    }
}

#[test]
fn random_text_gives_safe_output_and_drops_nothing_silently() {
    let mut random = Random(23);
    let mut translated = 0;
    for _ in 0..5000 {
        let text = random.directive();
        let scope = [BlockKind::IngressPath, BlockKind::Server, BlockKind::Auth][random.below(3)];
        let result = snippet(&text, scope, &["a".to_owned()]);
        check_block(&result.block, &text);
        assert!(
            !is_empty(&result) || !result.problems.is_empty() || text.starts_with('#'),
            "{text:?}"
        );
        for problem in &result.problems {
            assert!((1..=text.split('\n').count()).contains(&problem.line), "{text:?}");
            assert!(
                !format!("{}{}", problem.directive, problem.message).contains(char::is_control),
                "{text:?}"
            );
        }
        if is_empty(&result)
            && ["return", "allow", "if ($uri", "location"]
                .iter()
                .any(|name| text.starts_with(name))
        {
            assert!(result.problems.iter().any(|problem| problem.restricts), "{text:?}");
        }
        translated += usize::from(result.problems.is_empty());
    }
    assert!(translated > 500, "only {translated} texts were translated");
}

#[test]
fn each_limit_is_inclusive_and_exceeding_it_restricts() {
    type Generator = fn(usize) -> String;
    let limits: [(usize, Generator); 3] = [
        (32 * 1024, |bytes| format!("break;{}", " ".repeat(bytes - 6))),
        (200, |directives| "break;".repeat(directives)),
        (8, |depth| "location / {".repeat(depth) + &"}".repeat(depth)),
    ];
    for (limit, text) in limits {
        let within = snippet(&text(limit), BlockKind::Server, &[]);
        assert!(within.problems.is_empty() && !is_empty(&within), "{limit}");
        let beyond = snippet(&text(limit + 1), BlockKind::Server, &[]);
        assert!(
            is_empty(&beyond) && matches!(&beyond.problems[..], [problem] if problem.restricts),
            "{limit}"
        );
    }
}

#[test]
fn regular_expressions_follow_pcre() {
    let is_valid = |pattern: &str| regex::parse(pattern, &Variables::new(&[], &[])).is_ok();
    let valid = concat!(
        r"^\/(?!a\-b)(.*)$ (?<=ab|c)d (?>a++)b*? (a)\1 (?i)a(?-i:b) []a[] [^\w.-] [a&&b~~] [+--] ",
        r"[[:alpha:]_] a{ {a} a{2,} \Q(\E \<\x2f\Z (|a) é+",
    );
    for pattern in valid.split(' ') {
        assert!(is_valid(pattern), "{pattern}");
    }
    let invalid = concat!(
        r"( ) [a a\ *a a** ^* (*UTF)a (?R) (?1) (?C1) (?x)a (?<=a+)b (?<=(a|bc))d \1 \y [z-a] [\w-.] ",
        r"[:alpha:] [[:x:]] a{2,1} a{70000} ((a){999}){999} (?<uri>a) (?<n>a)(?<n>b)",
    );
    for pattern in invalid.split(' ') {
        assert!(!is_valid(pattern), "{pattern}");
    }
    assert!(is_valid(&"a".repeat(512)) && !is_valid(&"a".repeat(513)));
}

fn is_empty(result: &Snippet) -> bool {
    serde_json::to_value(&result.block).is_ok_and(|block| block == Value::Object(serde_json::Map::new()))
}

fn check_block(block: &Block, source: &str) {
    let mut lines: Vec<&String> = block.request.iter().map(|[_, text]| text).collect();
    lines.extend(block.response.iter().map(|[.., text]| text));
    for rule in &block.rules {
        match rule {
            Rule::Return { status: 302, text } | Rule::Set { text, .. } => lines.push(text),
            Rule::Rewrite { replacement, .. } => lines.push(replacement),
            Rule::Return { text, .. } => check_dollars(text, source),
            Rule::If { block, .. } => check_block(block, source),
            Rule::Break => {}
        }
    }
    for line in lines {
        assert!(!line.contains(char::is_control), "{source:?}");
        check_dollars(line, source);
    }
}

/// Checks that each `$` is doubled or starts a variable that the random texts can use.
fn check_dollars(text: &str, source: &str) {
    for rest in text.replace("$$", " ").split('$').skip(1) {
        let known = ["a", "host", "{a}", "{uri}", "1"]
            .iter()
            .any(|name| rest.starts_with(name));
        assert!(known, "{source:?} gives {text:?}");
    }
}

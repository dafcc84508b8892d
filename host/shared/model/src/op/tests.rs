use std::{collections::BTreeSet, sync::Arc};

use crate::{FilePath, Mode, Op, ReasonCode};

#[test]
fn labels_match_the_wire_format_except_for_the_spelling_of_haproxy() {
    for code in ReasonCode::ALL {
        let written = serde_json::to_value(code).expect("value serializes");
        let expected = written
            .as_str()
            .expect("value is a string")
            .replace("_h_a_proxy", "_haproxy");
        assert_eq!(code.label(), expected);
    }
    for mode in Mode::ALL {
        assert_eq!(serde_json::to_value(mode).expect("value serializes"), mode.to_string());
    }
}

#[test]
fn operation_kind_matches_the_wire_format() {
    let name: Arc<str> = "b".into();
    let file = FilePath::new("maps/a.map").expect("valid path");
    let ops = [
        Op::BackendPublish { name: name.clone() },
        Op::ServerDel {
            backend: name.clone(),
            server: name.clone(),
            keywords: None,
        },
        Op::MapReplace { map: file.clone() },
        Op::PatternReplace { file: file.clone() },
        Op::CrtListDel {
            list: file.clone(),
            certificate: file,
        },
    ];
    for op in ops {
        assert_eq!(serde_json::to_value(&op).expect("value serializes")["op"], op.kind());
        assert!(Op::KINDS.contains(&op.kind()));
    }
    assert_eq!(Op::KINDS.iter().collect::<BTreeSet<_>>().len(), Op::KINDS.len());
}

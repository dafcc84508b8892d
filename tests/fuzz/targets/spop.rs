//! Parses arbitrary bytes as SPOP frames and header blocks, and reads back what the request host encodes.
//!
//! A truncated frame must never count as complete, and later bytes must not change a frame.

#![no_main]

#[allow(dead_code, reason = "the target uses only part of the module")]
#[path = "../../../host/pod/request-host/src/spop.rs"]
mod spop;

use spop::{Ack, Frame, Value};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    check_frame(bytes);
    // A random length rarely matches its frame.
    check_frame(&framed(bytes));
    if let Ok(headers) = spop::parse_headers(bytes) {
        assert_eq!(spop::parse_headers(&spop::header_block(&headers)), Ok(headers));
    }
});

fn framed(frame: &[u8]) -> Vec<u8> {
    [
        &u32::try_from(frame.len()).expect("the input is small").to_be_bytes(),
        frame,
    ]
    .concat()
}

fn check_frame(input: &[u8]) {
    let Ok(Some((frame, length))) = spop::parse(input) else {
        return;
    };
    assert_eq!(
        spop::parse(&input[..length - 1]),
        Ok(None),
        "a truncated frame was treated as complete"
    );
    let followed = [&input[..length], &[0xff; 8]].concat();
    let (same, _) = spop::parse(&followed)
        .ok()
        .flatten()
        .expect("later bytes do not affect a frame");
    assert_eq!(same, frame);
    if let Frame::Notify { id, arguments } = frame {
        arguments.into_iter().for_each(|(_, value)| check_value(id, value));
    }
}

/// Turns an acknowledgement into a frame that the parser accepts: a message without a name that has one argument.
fn check_value(id: spop::FrameId, value: Value<'_>) {
    let mut ack = Ack::new(id);
    let start = ack.frame_bytes();
    ack.set("name", value);
    let ack = ack.finish().split_off(4);
    let notify = framed(&[&[3], &ack[1..start], &[0, 1], &ack[start + 3..]].concat());
    let expected = Frame::Notify {
        id,
        arguments: vec![(b"name", value)],
    };
    assert_eq!(spop::parse(&notify), Ok(Some((expected, notify.len()))));
}

//! Runs first-party validators in a native process, using the same crates that haptic runs as WebAssembly.
//!
//! `native-validators serve SOCKET VALIDATOR CONFIG` serves protocol v1 on a Unix socket, one connection at a time.
//! Each frame is a 4-byte big-endian length followed by JSON. `native-validators time VALIDATOR CONFIG PATH FILE CALLS`
//! prints the median duration of an in-process call in nanoseconds, without protocol overhead.
#![allow(clippy::print_stdout, reason = "`time` prints its result")]

use std::{
    env, fs,
    io::{self, BufReader, BufWriter, Read as _, Write as _},
    os::unix::net::{UnixListener, UnixStream},
    process::ExitCode,
    time::Instant,
};

use haptic_plugin_sdk::{Finding, Report, Verdict, testing};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Maximum frame size in protocol v1.
const MAX_FRAME_BYTES: usize = 8 << 20;

type Validator = fn(Value, &str, Vec<u8>) -> Result<Report, testing::TestError>;

#[derive(Deserialize)]
struct Request {
    protocol_version: u32,
    files: Vec<RequestFile>,
}

#[derive(Deserialize)]
struct RequestFile {
    path: String,
    content: String,
}

#[derive(Serialize)]
struct Response<'a> {
    protocol_version: u32,
    result: Verdict,
    warnings: &'a [Finding],
    errors: &'a [Finding],
}

#[expect(clippy::print_stderr, reason = "the benchmark shows this output")]
fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let result = match arguments[..] {
        ["serve", socket, validator, config] => serve(socket, validator, config),
        ["time", validator, config, path, file, calls] => time(validator, config, path, file, calls),
        _ => {
            Err("usage: native-validators serve SOCKET VALIDATOR CONFIG | time VALIDATOR CONFIG PATH FILE CALLS".into())
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

fn validator(name: &str) -> Fallible<Validator> {
    match name {
        "error-file" => Ok(|config, path, content| {
            let request = testing::auxiliary_file(testing::file(path, content));
            testing::validate_auxiliary_file::<error_file::ErrorFile>(config, &request)
        }),
        "maps" => Ok(|config, path, content| {
            let request = testing::auxiliary_file(testing::file(path, content));
            testing::validate_auxiliary_file::<maps::Maps>(config, &request)
        }),
        _ => Err(format!("unknown validator `{name}`; expected error-file or maps").into()),
    }
}

fn serve(socket: &str, name: &str, config: &str) -> Fallible<()> {
    let validator = validator(name)?;
    let config: Value = serde_json::from_str(config)?;
    let listener = UnixListener::bind(socket)?;
    for connection in listener.incoming() {
        let connection = connection?;
        let mut reader = BufReader::new(connection.try_clone()?);
        while let Some(frame) = read_frame(&mut reader)? {
            respond(&connection, validator, &config, &frame)?;
        }
    }
    Ok(())
}

fn read_frame(reader: &mut BufReader<UnixStream>) -> Fallible<Option<Vec<u8>>> {
    let mut length = [0; 4];
    match reader.read_exact(&mut length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let length = usize::try_from(u32::from_be_bytes(length))?;
    if length > MAX_FRAME_BYTES {
        return Err(format!("frame of {length} bytes exceeds the limit of {MAX_FRAME_BYTES}").into());
    }
    let mut frame = vec![0; length];
    reader.read_exact(&mut frame)?;
    Ok(Some(frame))
}

fn respond(connection: &UnixStream, validator: Validator, config: &Value, frame: &[u8]) -> Fallible<()> {
    let request: Request = serde_json::from_slice(frame)?;
    if request.protocol_version != 1 {
        return Err(format!("unsupported protocol version {}; expected 1", request.protocol_version).into());
    }
    let file = request.files.into_iter().next().ok_or("the request has no file")?;
    let report = validator(config.clone(), &file.path, file.content.into_bytes())?;
    let response = Response {
        protocol_version: 1,
        result: report.verdict(),
        warnings: report.warnings(),
        errors: report.errors(),
    };
    let body = serde_json::to_vec(&response)?;
    let mut writer = BufWriter::new(connection);
    writer.write_all(&u32::try_from(body.len())?.to_be_bytes())?;
    writer.write_all(&body)?;
    Ok(writer.flush()?)
}

fn time(name: &str, config: &str, path: &str, file: &str, calls: &str) -> Fallible<()> {
    let validator = validator(name)?;
    let config: Value = serde_json::from_str(config)?;
    let content = fs::read(file)?;
    let mut samples = Vec::new();
    for _ in 0..calls.parse::<usize>()? {
        let config = config.clone();
        let content = content.clone();
        let start = Instant::now();
        let report = validator(config, path, content)?;
        samples.push(start.elapsed());
        drop(report);
    }
    samples.sort();
    let median = samples.get(samples.len() / 2).ok_or("CALLS must be at least 1")?;
    println!("{}", median.as_nanos());
    Ok(())
}

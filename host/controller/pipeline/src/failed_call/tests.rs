#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::FilePath;

use super::*;

fn masked(kind: FileKind, content: &[u8], adjust: impl FnOnce(&mut File)) -> Vec<u8> {
    let mut file = File::new(FilePath::new("general/a").unwrap(), kind, content.to_vec());
    adjust(&mut file);
    SecretMask::new(&[b"hunter22".to_vec(), b"on".to_vec()]).file(&file)
}

#[test]
fn a_general_file_loses_the_values_of_secrets_and_keeps_invalid_bytes() {
    let content = masked(FileKind::General, b"token hunter22 \xff on", |_| {});
    assert_eq!(content, b"token *** \xff on");
}

#[test]
fn a_sensitive_file_has_no_content() {
    assert_eq!(masked(FileKind::Map, b"a b", |file| file.sensitive = true), b"***");
}

#[test]
fn a_certificate_file_keeps_only_its_certificates() {
    let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let content = format!("-----BEGIN PRIVATE KY-----\nBBBB\n{certificate}CCCC");
    assert_eq!(
        masked(FileKind::Cert, content.as_bytes(), |_| {}),
        certificate.as_bytes()
    );
}

#[test]
fn the_arguments_of_a_filter_lose_the_values_of_secrets() {
    let mut value = json!({ "users": ["ann:hunter22", 1] });
    SecretMask::new(&[b"hunter22".to_vec()]).strings(&mut value);
    assert_eq!(value, json!({ "users": ["ann:***", 1] }));
}

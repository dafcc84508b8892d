//! md5-crypt, for legacy user lists. No maintained crate has both its variants.

use base64ct::{Base64ShaCrypt, Encoding as _};
use md5::{Digest as _, Md5};

/// The order in which the hash encodes the bytes of its digest.
const ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];

/// Returns the whole hash. `magic` is `$1$`, or `$apr1$` for Apache's variant.
pub fn crypt(password: &[u8], magic: &str, salt: &str) -> String {
    let inner: [u8; 16] = Md5::new()
        .chain_update(password)
        .chain_update(salt)
        .chain_update(password)
        .finalize()
        .into();
    let mut first = Md5::new().chain_update(password).chain_update(magic).chain_update(salt);
    for (index, _) in password.iter().enumerate() {
        first.update([inner[index % 16]]);
    }
    let mut length = password.len();
    while length > 0 {
        first.update(if length & 1 == 1 { [0] } else { [password[0]] });
        length >>= 1;
    }
    let mut hash: [u8; 16] = first.finalize().into();
    for round in 0..1_000 {
        let (start, end): (&[u8], &[u8]) = if round % 2 == 1 {
            (password, &hash)
        } else {
            (&hash, password)
        };
        let mut next = Md5::new().chain_update(start);
        if round % 3 != 0 {
            next.update(salt);
        }
        if round % 7 != 0 {
            next.update(password);
        }
        hash = next.chain_update(end).finalize().into();
    }
    format!(
        "{magic}{salt}${}",
        Base64ShaCrypt::encode_string(&ORDER.map(|index| hash[index]))
    )
}

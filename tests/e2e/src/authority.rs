//! A test CA, valid and invalid certificates, and a directory laid out like a mounted Secret.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};

/// A self-signed CA.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// The name, key usages and validity of a certificate.
#[derive(Clone, Debug)]
pub struct Subject {
    pub name: &'static str,
    pub usages: Vec<ExtendedKeyUsagePurpose>,
    pub validity: Validity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    Valid,
    Expired,
    NotYet,
}

/// A certificate and its key, in PEM. Each certificate has a new key.
#[derive(Clone, Debug)]
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

/// A directory laid out like a mounted Secret: its files are symlinks into `..data`, which links to the current
/// revision.
pub struct SecretVolume {
    directory: PathBuf,
    revision: u32,
}

// === impl Authority ===

impl Authority {
    pub fn new(name: &str) -> Result<Self, rcgen::Error> {
        let mut params = CertificateParams::new(Vec::<String>::new())?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let pem = params.self_signed(&key)?.pem();
        Ok(Self {
            issuer: Issuer::new(params, key),
            pem,
        })
    }

    /// Returns the CA certificate.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    pub fn issue(&self, subject: &Subject) -> Result<Issued, rcgen::Error> {
        let mut params = CertificateParams::new(vec![subject.name.to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, subject.name);
        params.extended_key_usages.clone_from(&subject.usages);
        match subject.validity {
            Validity::Valid => {}
            Validity::Expired => params.not_after = date_time_ymd(2020, 2, 29),
            Validity::NotYet => params.not_before = date_time_ymd(3000, 1, 1),
        }
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Issued {
            certificate,
            key: key.serialize_pem(),
        })
    }
}

// === impl Subject ===

impl Subject {
    pub fn agent() -> Self {
        Self {
            name: "haptic-agent",
            usages: vec![ExtendedKeyUsagePurpose::ServerAuth],
            validity: Validity::Valid,
        }
    }

    pub fn controller() -> Self {
        Self {
            name: "haptic-controller",
            usages: vec![ExtendedKeyUsagePurpose::ClientAuth],
            validity: Validity::Valid,
        }
    }

    #[must_use]
    pub fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    #[must_use]
    pub fn usable_for(self, usages: &[ExtendedKeyUsagePurpose]) -> Self {
        Self {
            usages: usages.to_vec(),
            ..self
        }
    }

    #[must_use]
    pub fn valid(self, validity: Validity) -> Self {
        Self { validity, ..self }
    }
}

// === impl SecretVolume ===

impl SecretVolume {
    /// Creates the directory with its first revision.
    pub fn mount(directory: &Path, pair: &Issued, ca: &str) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let mut volume = Self {
            directory: directory.to_owned(),
            revision: 0,
        };
        volume.update(pair, ca)?;
        for name in ["tls.crt", "tls.key", "ca.crt"] {
            std::os::unix::fs::symlink(Path::new("..data").join(name), directory.join(name))?;
        }
        Ok(volume)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Replaces all three files atomically, as the kubelet does: writes a new directory and renames a symlink to it.
    pub fn update(&mut self, pair: &Issued, ca: &str) -> io::Result<()> {
        let previous = self.revision_directory();
        self.revision += 1;
        let revision = self.revision_directory();
        fs::create_dir(&revision)?;
        fs::write(revision.join("tls.crt"), &pair.certificate)?;
        fs::write(revision.join("tls.key"), &pair.key)?;
        fs::write(revision.join("ca.crt"), ca)?;
        let link = self.directory.join("..data_tmp");
        std::os::unix::fs::symlink(revision.file_name().unwrap_or_default(), &link)?;
        fs::rename(&link, self.directory.join("..data"))?;
        match fs::remove_dir_all(previous) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn revision_directory(&self) -> PathBuf {
        self.directory.join(format!("..revision_{}", self.revision))
    }
}

//! Reads and replaces the parts of a section, so that a crash leaves either its old or its new content.
//!
//! Part N belongs in slot N, and the used slots have no gaps. A write copies the new parts to free slots, replaces the
//! digests in the index, overwrites the old parts, and then empties the copies. If there is no space for the copies,
//! the owners of hosts keep their old content. A configuration becomes unusable instead, because an outdated one could
//! open routes.

use haptic_model::Digest;

use super::{Section, Storage};
use crate::archive::Part;

/// Returns the archive of a section, which is empty unless all its parts are intact.
pub(super) async fn read<S: Storage>(
    storage: &S,
    section: Section,
    damaged: &mut Vec<String>,
) -> Result<Vec<u8>, S::Error> {
    let digests = storage.index().parts.get(&section).cloned().unwrap_or_default();
    let mut slots = section.part_names();
    let spare_slots = slots.split_off(digests.len().min(slots.len()));

    let mut archive = Vec::new();
    for (slot, digest) in slots.into_iter().zip(digests) {
        let Some(part) = find(storage, digest, &slot, &spare_slots).await? else {
            damaged.push(slot);
            return Ok(Vec::new());
        };
        archive.extend(part);
    }
    Ok(archive)
}

pub(super) async fn write<S: Storage>(storage: &mut S, sections: &[(Section, Vec<Part>)]) -> Result<(), S::Error> {
    let mut index = storage.index().clone();
    for (section, parts) in sections {
        let digests = parts.iter().map(|part| part.digest).collect();
        let previous = index.parts.insert(*section, digests);
        if *section == Section::LastGood {
            index.outdated.clear();
            index.decided.clear();
        }

        if previous.as_ref() != index.parts.get(section) {
            match copy_to_free_slots(storage, *section, parts).await {
                Err(error) if *section == Section::LastGood => return Err(error),
                Err(_) => tracing::debug!(?section, "cannot copy the new parts; they are written in place"),
                Ok(()) => {}
            }
        }
    }
    if index != *storage.index() {
        storage.put_index(index).await?;
    }

    for (section, parts) in sections {
        put_in_place(storage, *section, parts).await?;
    }
    Ok(())
}

/// Returns a part from its own slot, or the copy that an interrupted write has left.
async fn find<S: Storage>(
    storage: &S,
    digest: Digest,
    slot: &str,
    spare_slots: &[String],
) -> Result<Option<Vec<u8>>, S::Error> {
    for slot in std::iter::once(slot).chain(spare_slots.iter().map(String::as_str)) {
        let content = storage.part(slot).await?;
        if Digest::compute(&content) == digest {
            return Ok(Some(content));
        }
        if content.is_empty() {
            break;
        }
    }
    Ok(None)
}

async fn copy_to_free_slots<S: Storage>(storage: &S, section: Section, parts: &[Part]) -> Result<(), S::Error> {
    let slots = section.part_names();
    let stored = stored_digests(storage, &slots).await?;
    let copies = stored.get(parts.len()..).unwrap_or_default();

    // Additional parts come first, which puts them into their own slots.
    let additional = parts.iter().skip(stored.len());
    let changed = parts
        .iter()
        .zip(&stored)
        .filter(|(part, digest)| part.digest != **digest && !copies.contains(&part.digest))
        .map(|(part, _)| part);
    for (slot, part) in slots[stored.len()..].iter().zip(additional.chain(changed)) {
        storage.put_part(slot, &part.content).await?;
    }
    Ok(())
}

async fn put_in_place<S: Storage>(storage: &S, section: Section, parts: &[Part]) -> Result<(), S::Error> {
    let slots = section.part_names();
    for (slot, part) in slots.iter().zip(parts) {
        if storage.part(slot).await? != part.content {
            storage.put_part(slot, &part.content).await?;
        }
    }

    // The other slots must keep no old private keys. Emptying the last one first leaves no gap.
    let spare_slots = slots.get(parts.len()..).unwrap_or_default();
    let used = stored_digests(storage, spare_slots).await?.len();
    for slot in spare_slots[..used].iter().rev() {
        storage.put_part(slot, &[]).await?;
    }
    Ok(())
}

/// Returns the digests of the slots before the first empty one.
async fn stored_digests<S: Storage>(storage: &S, slots: &[String]) -> Result<Vec<Digest>, S::Error> {
    let mut digests = Vec::new();
    for slot in slots {
        let content = storage.part(slot).await?;
        if content.is_empty() {
            break;
        }
        digests.push(Digest::compute(&content));
    }
    Ok(digests)
}

//! The units of one call of `render_each`. The next render edits the list instead of passing over its units.

mod changes;

use std::{collections::BTreeMap, sync::Arc};

use haptic_model::SharedList;
use haptic_store::Changes;
use minijinja::{Error, State, Value};

use crate::{
    failure::Cause,
    readers::Readers,
    records::UnitOutput,
    session::{Session, safe, try_with, with},
    sink::MARK,
    unit::{self, Unit, UnitInput},
    values::{AccessId, Collections, ValueRead},
};
use changes::{Change, Items};

/// Identifies a list for as long as it is edited.
pub(crate) type ListId = u64;

#[derive(Clone)]
pub(crate) struct UnitList {
    pub(crate) id: ListId,
    /// The snippet that the units render.
    pub(crate) snippet: Arc<str>,
    items: Items,
    /// The units by slot. A unit keeps its slot when others are added or removed.
    slots: Vec<Option<Arc<Unit>>>,
    free: Vec<u32>,
    /// The slots in unit order. Searching and shifting these takes microseconds even in a long list.
    order: Vec<u32>,
    outputs: SharedList<Arc<UnitOutput>>,
    readers: Readers,
    /// The number of units with each use of collections.
    accesses: BTreeMap<AccessId, usize>,
    /// The number of units whose text is more than whitespace.
    printing: usize,
}

/// A [`Change`] whose item is evaluated.
struct Edit {
    position: usize,
    removes: bool,
    unit: Option<Arc<Unit>>,
}

/// Renders `snippet` once for each of `items`, with the item as `item`.
pub(crate) fn render_each(state: &mut State, snippet: &str, items: &Value) -> Result<Value, Error> {
    if with(|session| session.in_unit() || session.frame().open_parts > 0)? {
        return Err(Cause::usage("`render_each` may not be used inside a unit or a `try_part`").into());
    }
    let (kind, items) = Items::from_value(items)?;
    let earlier = with(|session| {
        let earlier = &mut session.frame().earlier;
        earlier.remove(earlier.iter().position(|list| *list.snippet == *snippet)?)
    })?;
    let list = match earlier.and_then(|list| list.edited(state, &kind, &items)) {
        Some(list) => list,
        None => UnitList::new(state, snippet.into(), &items)?,
    };
    with(|session| {
        let text = list.text(session.units.len());
        list.append_to(&mut session.units);
        session.frame().lists.push(UnitList { items: kind, ..list });
        safe(text)
    })
}

// === impl UnitList ===

impl UnitList {
    /// Evaluates the items one after the other.
    fn new(state: &mut State, snippet: Arc<str>, items: &Value) -> Result<Self, Error> {
        let mut list = Self {
            id: with(|session| session.memo.new_list())?,
            snippet,
            items: Items::Other,
            slots: Vec::new(),
            free: Vec::new(),
            order: Vec::new(),
            outputs: SharedList::new(),
            readers: Readers::default(),
            accesses: BTreeMap::new(),
            printing: 0,
        };
        for item in items.try_iter()? {
            // The unit is registered afterwards, so that it cannot read what its previous version emitted.
            let unit = unit::evaluate(state, &UnitInput::new(&list.snippet, item)?)?;
            let slot = list.add(Arc::clone(&unit));
            list.order.push(slot);
            list.outputs.push_back(Arc::clone(&unit.output));
            try_with(|session| {
                if !session.memo.register(unit.key(), list.id, slot) {
                    return Err(Cause::usage(format!("`render_each` was given `{}` twice", unit.key()))
                        .hint("pass each object only once, for example from a single list"));
                }
                session.add_values(&unit)
            })?;
        }
        list.slots.shrink_to_fit();
        Ok(list)
    }

    /// Evaluates only the units whose item or reads have changed. Returns `None` if the result could depend on the order
    /// of the units, or after an error, which [`Self::new`] then reports as a cold render does.
    fn edited(mut self, state: &mut State, kind: &Items, items: &Value) -> Option<Self> {
        let changes = with(|session| self.changes(session, kind, items)).ok()??;
        let edits = self.evaluate(state, changes);
        let edits = with(Session::end_replay).ok()?.then_some(edits)??;
        with(|session| self.apply(session, &edits)).ok()?.then_some(self)
    }

    fn evaluate(&self, state: &mut State, changes: Vec<Change>) -> Option<Vec<Edit>> {
        let mut edits = Vec::new();
        for Change {
            position,
            removes,
            item,
        } in changes
        {
            let Some(item) = item else {
                edits.push(Edit {
                    position,
                    removes,
                    unit: None,
                });
                continue;
            };
            let unit = unit::evaluate(state, &UnitInput::new(&self.snippet, item).ok()?).ok()?;
            with(|session| session.extend_replay(unit.access()))
                .ok()?
                .then_some(())?;
            if !(removes && Arc::ptr_eq(&unit, self.unit(position))) {
                edits.push(Edit {
                    position,
                    removes,
                    unit: Some(unit),
                });
            }
        }
        Some(edits)
    }

    /// Applies edits, which are in list order, and makes the list part of the render. Returns false if a unit is
    /// already part of it.
    fn apply(&mut self, session: &mut Session, edits: &[Edit]) -> bool {
        let removed = edits
            .iter()
            .filter(|edit| edit.removes)
            .map(|edit| self.order[edit.position]);
        let removed: Vec<_> = removed
            .collect::<Vec<_>>()
            .into_iter()
            .map(|slot| self.remove(slot))
            .collect();
        for unit in &removed {
            session.memo.release(unit.key());
        }
        for Edit {
            position,
            removes,
            unit,
        } in edits.iter().rev()
        {
            let slot = unit.as_ref().map(|unit| self.add(Arc::clone(unit)));
            self.order.splice(*position..*position + usize::from(*removes), slot);
            if unit
                .as_ref()
                .zip(slot)
                .is_some_and(|(unit, slot)| !session.memo.register(unit.key(), self.id, slot))
            {
                return false;
            }
            match unit.as_ref().map(|unit| Arc::clone(&unit.output)) {
                Some(output) if *removes => self.outputs[*position] = output,
                Some(output) => self.outputs.insert(*position, output),
                None => drop(self.outputs.remove(*position)),
            }
        }
        for unit in &removed {
            session.memo.withdraw_if_released(unit.key());
        }
        edits
            .iter()
            .filter_map(|edit| edit.unit.as_ref())
            .for_each(|unit| session.memo.values.update(unit));
        session.memo.count_present(self.id);
        self.accesses
            .iter()
            .for_each(|(access, units)| session.count_values(*access, *units));
        true
    }

    /// Returns the positions of the units whose reads may have a different result, in order. The collections that the
    /// units read must be settled.
    pub(crate) fn touched(&self, changes: &Changes, values: &Collections) -> Vec<usize> {
        let changed: Vec<&[ValueRead]> = values.changed_for(self.accesses.keys().copied());
        let Some(mut slots) = self.readers.affected(changes, changed.into_iter().flatten()) else {
            return (0..self.order.len()).collect();
        };
        slots.sort_unstable();
        slots.dedup();
        match slots.as_slice() {
            [] => Vec::new(),
            [slot] => self.position(*slot).into_iter().collect(),
            _ => (0..self.order.len())
                .filter(|position| slots.binary_search(&self.order[*position]).is_ok())
                .collect(),
        }
    }

    pub(crate) fn unit(&self, position: usize) -> &Arc<Unit> {
        self.slots[self.order[position] as usize]
            .as_ref()
            .expect("`order` lists only slots in use")
    }

    /// Replaces a unit with another version, which keeps the slot.
    pub(crate) fn replace(&mut self, position: usize, unit: Arc<Unit>) {
        self.remove(self.order[position]);
        self.outputs[position] = Arc::clone(&unit.output);
        self.add(unit);
    }

    pub(crate) fn append_to(&self, units: &mut SharedList<Arc<UnitOutput>>) {
        units.append(&self.outputs);
    }

    fn position(&self, slot: u32) -> Option<usize> {
        const BLOCK: usize = 256;
        // `contains` compares many numbers at once.
        let start = self.order.chunks(BLOCK).position(|block| block.contains(&slot))? * BLOCK;
        Some(start + self.order[start..].iter().position(|other| *other == slot)?)
    }

    /// Returns the text of the units, each between markers with its index. `first` is the index of the first unit.
    fn text(&self, first: usize) -> String {
        let printing = (first..)
            .zip(&self.outputs)
            .filter(|(_, output)| output.prints())
            .take(self.printing);
        printing
            .map(|(index, output)| format!("{MARK}{index}{MARK}{}{MARK}{MARK}", output.text))
            .collect::<Vec<_>>()
            .concat()
    }

    /// Puts a unit into the slot that was freed last, or a new one.
    fn add(&mut self, unit: Arc<Unit>) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("a render has fewer than 2^32 units")
        });
        self.readers.add(slot, &unit);
        self.printing += usize::from(unit.output.prints());
        if let Some(access) = unit.access() {
            *self.accesses.entry(access).or_default() += 1;
        }
        self.slots[slot as usize] = Some(unit);
        slot
    }

    fn remove(&mut self, slot: u32) -> Arc<Unit> {
        let unit = self.slots[slot as usize]
            .take()
            .expect("`order` lists only slots in use");
        self.free.push(slot);
        self.readers.remove(slot, &unit);
        self.printing -= usize::from(unit.output.prints());
        if let Some(access) = unit.access() {
            self.accesses.entry(access).and_modify(|units| *units -= 1);
            self.accesses.retain(|_, units| *units > 0);
        }
        unit
    }
}

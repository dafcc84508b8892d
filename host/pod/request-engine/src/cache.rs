//! Values that are parsed once for each text.

use std::{cell::RefCell, mem::take, rc::Rc};

use crate::HashMap;

/// A parsed value takes about this many times the size of its text.
const PARSED_FACTOR: usize = 3;
/// The size that an entry has besides its key and its value.
const ENTRY_BYTES: usize = 128;

/// A cache with two generations. It drops the older one when the newer one exceeds a size, or in [`Self::age`].
pub struct Cache<T> {
    generations: RefCell<Generations<T>>,
    limit: usize,
}

struct Generations<T> {
    /// The values, each with its size.
    current: HashMap<Box<str>, (Rc<T>, usize)>,
    previous: HashMap<Box<str>, (Rc<T>, usize)>,
    current_bytes: usize,
}

impl<T> Cache<T> {
    pub fn new(limit: usize) -> Self {
        let current = HashMap::default();
        let previous = HashMap::default();
        Self {
            generations: RefCell::new(Generations {
                current,
                previous,
                current_bytes: 0,
            }),
            limit,
        }
    }

    pub fn get<E>(&self, text: &str, parse: impl FnOnce() -> Result<T, E>) -> Result<Rc<T>, E> {
        self.get_sized(text, || Ok((parse()?, text.len() * PARSED_FACTOR)))
    }

    /// Like [`Self::get`], for a value whose size on the heap `parse` returns.
    pub fn get_sized<E>(&self, key: &str, parse: impl FnOnce() -> Result<(T, usize), E>) -> Result<Rc<T>, E> {
        if let Some((value, _)) = self.generations.borrow().current.get(key) {
            return Ok(Rc::clone(value));
        }
        let older = self.generations.borrow_mut().previous.remove(key);
        let (value, bytes) = match older {
            Some(entry) => entry,
            None => parse().map(|(value, bytes)| (Rc::new(value), bytes + key.len() + size_of::<T>() + ENTRY_BYTES))?,
        };
        if self.generations.borrow().current_bytes > self.limit {
            self.age();
        }
        let mut generations = self.generations.borrow_mut();
        generations.current_bytes += bytes;
        generations.current.insert(key.into(), (Rc::clone(&value), bytes));
        Ok(value)
    }

    /// Drops the values that have not been used since the previous call.
    pub fn age(&self) {
        let mut generations = self.generations.borrow_mut();
        generations.previous = take(&mut generations.current);
        generations.current_bytes = 0;
    }
}

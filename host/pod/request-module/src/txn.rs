//! The methods of HAProxy's transaction object. None of them waits.

use mlua::{BString, FromLua, IntoLua, IntoLuaMulti, Lua, LuaString, ObjectLike as _, Result, Table, Value};
use request_engine::HeaderEdits;

/// Every buffer holds a text of this size.
pub(crate) const SHORT_TEXT_BYTES: usize = 4096;

pub(crate) struct Txn(pub(crate) Table);

#[derive(Clone, Copy)]
pub(crate) enum Message {
    Request,
    Response,
}

impl FromLua for Txn {
    fn from_lua(value: Value, lua: &Lua) -> Result<Self> {
        Table::from_lua(value, lua).map(Self)
    }
}

impl Txn {
    pub(crate) fn get<T: FromLua>(&self, name: &str) -> Result<Option<T>> {
        self.0.call_method("get_var", name)
    }

    /// Returns a variable's text, which is empty if it is unset.
    pub(crate) fn text(&self, name: &str) -> Result<Vec<u8>> {
        Ok(self.get::<BString>(name)?.unwrap_or_default().into())
    }

    pub(crate) fn take(&self, name: &str) -> Result<Vec<u8>> {
        let text = self.text(name)?;
        if !text.is_empty() {
            self.unset(name)?;
        }
        Ok(text)
    }

    pub(crate) fn set(&self, name: &str, value: impl IntoLua) -> Result<()> {
        let is_set = self.0.call_method("set_var", (name, value))?;
        if is_set {
            Ok(())
        } else {
            Err(mlua::Error::runtime(format!("HAProxy cannot set the variable {name}")))
        }
    }

    /// Sets a text that the rules will read. They would silently cut one that exceeds a buffer.
    pub(crate) fn set_text(&self, name: &str, text: &[u8]) -> Result<()> {
        self.set(name, LuaString::wrap(text))?;
        if text.len() > SHORT_TEXT_BYTES && self.text(name)?.len() < text.len() {
            self.unset(name)?;
            return Err(mlua::Error::runtime(format!("{name} does not fit into tune.bufsize")));
        }
        Ok(())
    }

    pub(crate) fn unset(&self, name: &str) -> Result<()> {
        self.0.call_method("unset_var", name)
    }

    /// Returns a sample as text, which is empty if there is none.
    pub(crate) fn fetch(&self, name: &str, arguments: impl IntoLuaMulti) -> Result<Vec<u8>> {
        Ok(self
            .0
            .raw_get::<Table>("sf")?
            .call_method::<BString>(name, arguments)?
            .into())
    }

    /// Returns a sample with its own type. Only this keeps binary samples whole.
    pub(crate) fn sample<T: FromLua>(&self, name: &str, arguments: impl IntoLuaMulti) -> Result<Option<T>> {
        self.0.raw_get::<Table>("f")?.call_method(name, arguments)
    }

    /// Returns the size of the request's buffer, which is a little less than `tune.bufsize`, or 0 without HTTP.
    pub(crate) fn buffer_bytes(&self) -> Result<usize> {
        Ok(self.sample("internal_htx_size", ())?.unwrap_or(0))
    }

    pub(crate) fn is_complete(&self) -> Result<bool> {
        Ok(self.fetch("internal_htx_has_eom", ())? == b"1")
    }

    /// Replaces the request's path, and keeps its query.
    pub(crate) fn set_path(&self, path: &[u8]) -> Result<()> {
        let is_set = self
            .0
            .raw_get::<Table>("http")?
            .call_method("req_set_path", LuaString::wrap(path))?;
        if is_set {
            Ok(())
        } else {
            Err(mlua::Error::runtime("HAProxy cannot set the normalized path"))
        }
    }

    pub(crate) fn edit(&self, message: Message, edits: &HeaderEdits) -> Result<()> {
        let (remove, add, count) = match message {
            Message::Request => ("req_del_header", "req_add_header", "req_fhdr_cnt"),
            Message::Response => ("res_del_header", "res_add_header", "res_fhdr_cnt"),
        };
        let http: Table = self.0.raw_get("http")?;
        for name in &edits.removed {
            http.call_method::<()>(remove, LuaString::wrap(name))?;
        }
        if edits.added.is_empty() {
            return Ok(());
        }
        // HAProxy does not report that the buffer is full.
        let expected = self
            .sample::<usize>(count, ())?
            .map(|before| before + edits.added.len());
        for (name, value) in &edits.added {
            http.call_method::<()>(add, (LuaString::wrap(name), LuaString::wrap(value)))?;
        }
        let has_all = expected.is_some() && self.sample(count, ())? == expected;
        if has_all {
            Ok(())
        } else {
            Err(mlua::Error::runtime("a route's headers do not fit into the buffer"))
        }
    }
}

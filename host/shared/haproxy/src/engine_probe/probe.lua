-- Loads the request engine as the libraries do.
local path = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
local open, reason = package.loadlib(path, "luaopen_haptic_engine")
if not open then error(reason, 0) end
assert(open().start_interface_3, "the module belongs to another release of haptic")
io.stderr:write("request engine loaded\n")

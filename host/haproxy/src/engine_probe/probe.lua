-- Loads the request engine as the libraries do, and prints its interface.
local path = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
local open, reason = package.loadlib(path, "luaopen_haptic_engine")
if not open then error(reason, 0) end
local interface = open().interface
io.stderr:write("request engine interface ", interface, "\n")

-- Loads the request engine as the libraries do, and prints its oldest and newest interface.
local path = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
local open, reason = package.loadlib(path, "luaopen_haptic_engine")
if not open then error(reason, 0) end
local probed = open()
local interface = probed.interface
local newest = probed.start_interface_3 and 3 or probed.newest_interface or interface
io.stderr:write("request engine interface ", interface, " to ", newest, "\n")

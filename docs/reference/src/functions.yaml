# Descriptions of the template names that `haptic functions` does not describe. A test compares the names with those of the engine.
# A key is a signature. Aliases come first, separated by commas.
variables:
  extraContext: The merged `extraContext` of the configuration and its libraries. Each of its keys is also a variable.
  haproxy: The HAProxy that will run the output, with `haproxy.version` and `haproxy.at_least(major, minor)`.
  http: The object with the function `http.fetch`, which reads [external content](../haproxy/templates.md#external-content).
  installation: Where the templates run, with `installation.namespace` (that of the configuration) and `installation.standalone`.
  resources: The watched resources by name, each with the [methods](../haproxy/templates.md#variables) `list`, `select`, `fetch` and `get_single`.
functions:
  debug(value…): Formats its arguments for debugging, or the engine's state if there are none.
  dict(key=value…): Creates a map.
  namespace(key=value…): Creates an object whose attributes `{% set %}` can change from inside a loop.
  range(start, end, step): Returns the integers from `start` up to but excluding `end`. `range(n)` starts at 0, and `step` is optional.
filters:
  abs: Returns the absolute value of a number.
  attr(name): Returns the attribute with this name. Unlike in Jinja, a map's keys count as attributes.
  batch(size, fill): Splits a list into lists of `size` items. The optional `fill` pads the last one.
  bool: Parses `true`, `yes`, `on` or `1` as true, and `false`, `no`, `off`, `0`, `""` or no value as false, in any case. Other values fail.
  capitalize: Converts the first character to upper case and the rest to lower case.
  chain(other…): Concatenates lists, or merges maps.
  count, length: Returns the number of items or characters.
  d, default(fallback, if_false): Returns `fallback` for an undefined value. If the second argument is `true`, it also replaces `none`, empty and false values.
  dictsort(by="key", reverse=false, case_sensitive=false): Returns a map's key-value pairs, sorted by key or by value.
  first: Returns the first item.
  float(default=): Converts a value to a floating-point number. Without `default`, a string that is not a number fails.
  format(argument…): Fills in a printf-style format string.
  groupby(attribute, default=, case_sensitive=false): Groups items by an attribute, as pairs of the attribute's value and its items.
  indent(width=4, first=false, blank=false): Indents each line with spaces, by default except for the first line and blank lines.
  int(default=, base=10): Converts a value to an integer. Without `default`, a string that is not a number fails.
  items: Returns a map's key-value pairs.
  join(separator, attribute=): Joins items into a string, which prints as one word. `words` prints one word per item.
  last: Returns the last item.
  lines: Splits a string into lines.
  list: Converts a value to a list. A map gives its keys, and a string its characters.
  lower: Converts a string to lower case.
  map(filter, argument…): Applies a filter to each item. `map(attribute=name, default=)` takes an attribute from each item instead.
  max(attribute=, case_sensitive=false): Returns the largest item.
  min(attribute=, case_sensitive=false): Returns the smallest item.
  pprint: Formats a value for debugging.
  reject(test, argument…): Removes the items that pass a test, or without a test those that are true.
  rejectattr(attribute, test, argument…): Removes the items whose attribute passes a test, or without a test is true.
  replace(old, new, count=): Replaces every occurrence of a substring, or the first `count` occurrences.
  reverse: Reverses a list or a string.
  round(precision=0, method="common"): Rounds a number. The other methods are `ceil` and `floor`.
  select(test, argument…): Keeps the items that pass a test, or without a test those that are true.
  selectattr(attribute, test, argument…): Keeps the items whose attribute passes a test, or without a test is true.
  slice(count, fill): Splits a list into `count` lists. The optional `fill` pads the shorter ones.
  sort(attribute=, reverse=false, case_sensitive=false): Sorts a list.
  split(separator, limit): Splits a string at `separator`, or at whitespace without one. The optional `limit` is the maximum number of splits.
  string: Converts a value to a string.
  sum(attribute=, start=0): Adds up the items.
  title: Capitalises each word.
  tojson(indent=): Serialises a value as JSON.
  trim(characters): Removes the given characters from both ends, or whitespace if none are given.
  unique(attribute=, case_sensitive=false): Removes duplicates and keeps the first of each.
  upper: Converts a string to upper case.
  zip(other…): Combines lists item by item into tuples, up to the end of the shortest.
tests:
  boolean: The value is `true` or `false`.
  defined: The value is not undefined.
  divisibleby(number): The value is a multiple of `number`.
  endingwith(suffix): The string ends with `suffix`.
  eq, equalto, ==: The value equals the argument.
  escaped, safe: The value is already configuration text, such as a macro's output, and is not escaped again.
  even: The value is an even integer.
  "false": The value is exactly `false`.
  filter: The string is the name of a filter.
  float: The value is a floating-point number.
  ge, >=: The value is greater than or equal to the argument.
  gt, greaterthan, >: The value is greater than the argument.
  in(container): The value is an item of a list, a key of a map or a substring of a string.
  int, integer: The value is an integer.
  iterable: The value is not `none`, and a `for` loop can iterate over it.
  le, <=: The value is less than or equal to the argument.
  lower: The string is in lower case.
  lt, lessthan, <: The value is less than the argument.
  mapping: The value is a map.
  ne, !=: The value differs from the argument.
  none: The value is `none`.
  number: The value is an integer or a floating-point number.
  odd: The value is an odd integer.
  sameas(other): The value is the same object as `other`, which is stricter than `eq`.
  sequence: The value is a list, a string or a map.
  startingwith(prefix): The string starts with `prefix`.
  string: The value is a string.
  test: The string is the name of a test.
  "true": The value is exactly `true`.
  undefined: The value is undefined.
  upper: The string is in upper case.
# The filters that the plugins in plugins/filters declare, in their order. A test compares each text with the plugin's own.
plugins:
  network:
    - name: cidr_contains
      text: Returns whether a network, or any network in a list, fully contains `address`, which may be an address or a network.
    - name: cidr_collapse
      text: Merges a list of addresses and networks into the fewest networks that cover exactly the same addresses, sorted with IPv4 first.
    - name: cidr_normalize
      text: "Converts an address or network to a network with its host bits cleared: `10.1.2.3/8` becomes `10.0.0.0/8`."
    - name: ip_version
      text: Returns the IP version, 4 or 6, of an address or network.
  nginx:
    - name: nginx_snippet
      text: Translates an ingress-nginx snippet into rules, and lists the directives that it cannot translate. `context` is `location` (the default), `server` or `auth`. `variables` names the variables that other snippets define.
  password:
    - name: sha256_crypt
      text: "Hashes the password as `$5$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. `rounds`: 1000 to 50000, default 5000."
    - name: sha512_crypt
      text: "Hashes the password as `$6$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. `rounds`: 1000 to 50000, default 5000."
    - name: bcrypt
      text: "Hashes the password (at most 72 bytes) as `$2b$…`, or as `$2y$…` with `variant=\"2y\"`. `salt`: exactly 16 characters from `./0-9A-Za-z`, unique per user. `cost`: 4 to 10, default 8."
    - name: yescrypt
      text: "Hashes the password as `$y$…`. `salt`: 1 to 16 characters from `./0-9A-Za-z`, unique per user. `cost`: 1 to 5, default 5, which uses 16 MiB."
    - name: md5_crypt
      text: "Hashes the password as `$1$…`. This format is weak and requires `allowWeak` in the plugin's config. `salt`: 1 to 8 characters from `./0-9A-Za-z`."
  pick:
    - name: json_pointer
      text: Returns the value at the JSON Pointer `pointer` (RFC 6901), e.g. `/spec/rules/0/host`. If there is no such value, returns `default` or none.
    - name: pick
      text: Returns a list of all values that the JSONPath `query` (RFC 9535) selects, e.g. `$.rules[?@.port > 1024].host`. `match` and `search` are not supported.
    - name: pick_one
      text: Returns the single value that the JSONPath `query` selects. If it selects nothing, returns `default` or none. Fails if it selects several values.
    - name: json_merge_patch
      text: "Applies the JSON Merge Patch `patch` (RFC 7396): maps are merged, none removes a key, and any other value replaces the old one."
  semver:
    - name: semver_compare
      text: Returns -1, 0 or 1 if the version is lower than, equal to or higher than `other`. Build metadata is ignored.
    - name: semver_satisfies
      text: Returns whether the version satisfies `range`, e.g. `^1.2`, `~1.2.3`, `1.*` or `>=1.2, <2`. Separate alternatives with `||`.
    - name: semver_sort
      text: Sorts a list of versions, oldest first, or newest first with `reverse=true`. Equal versions keep their order.
    - name: semver_max
      text: Returns the newest version in a list, optionally limited to `range`. Returns none if there is no such version.
    - name: semver_min
      text: Returns the oldest version in a list, optionally limited to `range`. Returns none if there is no such version.
    - name: semver_part
      text: "Returns one part of the version: `major`, `minor` or `patch` as a number, `pre` or `build` as a string, or `minor_series` as `major.minor`."
    - name: semver_valid
      text: Returns whether the value is a valid semantic version.

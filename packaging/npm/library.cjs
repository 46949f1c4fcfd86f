// The library for `require`. Jest replaces `require` with a loader that cannot read ES modules, so this asks the runtime's
// own one. The broker then runs outside Jest's sandbox, where fake timers do not stop it.
const { createRequire } = require("node:vm").runInThisContext("process").getBuiltinModule("node:module")

// Deno also comes here for `import()` in a CommonJS file, and finds only the names that are written out.
exports.createBroker = createRequire(__filename)("../../dist/npm/index.js").createBroker

// The most users that one request adds. They are stored in one turn of the event loop, during which clients wait.
// The server and `emqttd ctl` both need the number, and ctl.ts may import only types from api.ts.
export const maxGeneratedUsers = 1_000

// Endpoints of EMQX that this broker does not have, and the endpoint of /api/v1 that comes closest.

/** The key is the first part of the path below /api/v5. */
const nearest: ReadonlyMap<string, string> = new Map([
  ["alarms", "/api/v1/status"],
  ["api_key", "/api/v1/keys/"],
  ["authentication", "/api/v1/users/"],
  ["authorization", "/api/v1/rules/"],
  ["banned", "/api/v1/bans/"],
  ["bridges", "/api/v1/bridges/"],
  ["clients", "/api/v1/clients/"],
  ["clients_v2", "/api/v1/clients/"],
  ["cluster", "/api/v1/cluster/"],
  ["configs", "/api/v1/settings"],
  ["listeners", "/api/v1/listeners/"],
  ["metrics", "/api/v1/counters"],
  ["monitor", "/api/v1/counters"],
  ["mqtt", "/api/v1/retained/"],
  ["nodes", "/api/v1/cluster/"],
  ["routes", "/api/v1/topics/"],
  ["rules", "/api/v1/message-rules/"],
  ["stats", "/api/v1/status"],
  ["topics", "/api/v1/topics/"],
  ["trace", "/api/v1/trace"]
])

export const unsupported = (path: string): string => {
  const near = nearest.get(path.split("/")[1] ?? "")
  return `This broker does not support /api/v5${path}. ` +
    (near === undefined ? "/openapi.json lists the endpoints of its own API." : `The nearest endpoint is ${near}.`)
}

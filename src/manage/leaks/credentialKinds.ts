// The credentials that an operator can declare leaked by name. `emqttd ctl` needs them without the endpoints.
export const credentialKinds = ["user", "key", "account", "issuer"] as const

// A node without a rule file uses these rules. They are a line-by-line copy of etc/acl.config. Clients of other
// machines may do everything but read `$SYS`.
// Invariant: both texts are the same (test/access/rules/defaultRules.test.ts).

/** The name of these rules in decisions. */
export const defaultRulesName = "default rules"

export const defaultRules = `{allow, {user, "dashboard"}, subscribe, ["$SYS/#"]}.
{allow, {'or', [{ipaddr, "127.0.0.0/8"}, {ipaddr, "::1"}]}, pubsub, ["$SYS/#", "#"]}.
{deny, all, subscribe, ["$SYS/#"]}.
{allow, all}.
`

// The kinds of records that all nodes of a cluster share.
import { accountKind } from "../../access/accounts/Account.ts"
import { loginKind } from "../../access/accounts/Logins.ts"
import { banRecords } from "../../access/bans/Bans.ts"
import { clientCertificateKind } from "../../access/certificates/ClientCertificates.ts"
import { keyKind } from "../../access/keys/ApiKey.ts"
import { ruleKind } from "../../access/rules/RuleDatabase.ts"
import { scramKind } from "../../access/scram/Scram.ts"
import { userKind } from "../../access/users/User.ts"
import { uploadKind } from "../../config/guard/filesFolder.ts"
import { revisionKind } from "../../config/stored/Revision.ts"
import { bridgeRecords } from "../../session/bridges/BridgeRegister.ts"

/** `part` holds the records in a broker. With `isMergedByKey`, a foreign node can bring them into a cluster unchanged. */
export const replicatedKinds = [
  { kind: userKind, part: "users", isMergedByKey: true },
  { kind: keyKind, part: "keys", isMergedByKey: true },
  { kind: accountKind, part: "accounts", isMergedByKey: true },
  { kind: loginKind, part: "logins", isMergedByKey: false },
  { kind: ruleKind, part: "rules", isMergedByKey: false },
  { kind: scramKind, part: "scram", isMergedByKey: true },
  { kind: uploadKind, part: "uploads", isMergedByKey: true },
  { kind: clientCertificateKind, part: "clientCertificates", isMergedByKey: true },
  { kind: revisionKind, part: "revisions", isMergedByKey: false },
  { kind: banRecords, part: "bans", isMergedByKey: true },
  { kind: bridgeRecords, part: "bridges", isMergedByKey: false }
] as const

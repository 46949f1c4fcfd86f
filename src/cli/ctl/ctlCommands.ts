// Lists the subcommands of `emqttd ctl`. Each one names its own place in the help.
import { aclCommand } from "../../manage/accessRules/ctl.ts"
import { accountsCommand } from "../../manage/accounts/ctl.ts"
import { bansCommand } from "../../manage/bans/ctl.ts"
import { clientsCommand } from "../../manage/clients/ctl.ts"
import { clusterCommand } from "../../manage/cluster/ctl.ts"
import { configCommand } from "../../manage/config/ctl.ts"
import type { CtlCommand } from "../../manage/ctl/subcommand.ts"
import { dashboardCommand } from "../../manage/dashboard/ctl.ts"
import { delayedCommand } from "../../manage/delayed/ctl.ts"
import { eventsCommand } from "../../manage/events/ctl.ts"
import type { Commands } from "../../manage/feature/Commands.ts"
import { filesCommand } from "../../manage/files/ctl.ts"
import { keysCommand } from "../../manage/keys/ctl.ts"
import { leakedCommand } from "../../manage/leaks/ctl.ts"
import { listenersCommand } from "../../manage/listeners/ctl.ts"
import { publishCommand } from "../../manage/messages/ctl.ts"
import { countersCommand, reloadCommand, statusCommand, treeCommand } from "../../manage/node/ctl.ts"
import { loadCommand } from "../../manage/overview/ctl.ts"
import { ownersCommand } from "../../manage/owners/ctl.ts"
import { queuesCommand } from "../../manage/queues/ctl.ts"
import { retainedCommand } from "../../manage/retained/ctl.ts"
import { sessionsCommand } from "../../manage/sessions/ctl.ts"
import { storeCommand } from "../../manage/store/ctl.ts"
import { streamsCommand } from "../../manage/streams/ctl.ts"
import { subscriptionsCommand } from "../../manage/subscriptions/ctl.ts"
import { diagnosticsCommand, logCommand } from "../../manage/support/ctl.ts"
import { topicsCommand } from "../../manage/topics/ctl.ts"
import { tokenCommand } from "../../manage/trials/ctl.ts"
import { usersCommand } from "../../manage/users/ctl.ts"

/** The command of a feature replaces that of the core with the same name. */
export const ctlCommands = (ofFeatures: ReadonlyArray<Commands>): ReadonlyArray<CtlCommand> => [
  ...new Map(allCommands(ofFeatures).map((one) => [one.command.name, one])).values()
]

const allCommands = (ofFeatures: ReadonlyArray<Commands>): ReadonlyArray<CtlCommand> => [
  countersCommand,
  reloadCommand,
  statusCommand,
  treeCommand,
  loadCommand,
  configCommand,
  listenersCommand,
  clientsCommand,
  sessionsCommand,
  queuesCommand,
  subscriptionsCommand,
  ownersCommand,
  topicsCommand,
  retainedCommand,
  delayedCommand,
  streamsCommand,
  bansCommand,
  usersCommand,
  aclCommand,
  keysCommand,
  leakedCommand,
  accountsCommand,
  filesCommand,
  publishCommand,
  clusterCommand(ofFeatures.flatMap(({ ctlCluster = [] }) => ctlCluster)),
  storeCommand,
  tokenCommand,
  eventsCommand,
  dashboardCommand,
  diagnosticsCommand,
  logCommand,
  ...ofFeatures.flatMap(({ ctl = [] }) => ctl)
]

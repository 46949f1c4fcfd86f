// The accounts of operators, which `emqttd ctl accounts` changes.
import { type RecordJournal, ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { type Account, accountKind, accountOf, storedAccount } from "./Account.ts"

export const maxAccounts = 1_000

export class Accounts extends ReplicatedRecords<Account> {
  constructor(journal: RecordJournal) {
    super(journal, { kind: accountKind, decode: accountOf, encode: storedAccount, limit: () => maxAccounts })
  }

  all(): Iterable<Account> {
    return this.entries.values()
  }

  find(name: string): Account | undefined {
    return this.entries.get(name)
  }

  put(account: Account): { readonly batch: number } {
    return { batch: this.write(account.name, account) }
  }

  /** Returns undefined if there is no such account. */
  remove(name: string): { readonly batch: number } | undefined {
    return this.entries.has(name) ? { batch: this.erase(name) } : undefined
  }
}

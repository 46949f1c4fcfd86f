// Makes the back end of a database type from its table of settings. The library of a database is loaded with the first
// connection, so an unused library costs nothing.
import { Effect } from "effect"
import type { DatabaseSettings, DatabaseType } from "../../config/Settings.ts"
import type { BackendHost, MakeBackend } from "./Backend.ts"
import { makeRedisBackend } from "./makeRedisBackend.ts"
import { makeSqlBackend } from "./makeSqlBackend.ts"

type SettingsOf<Type extends DatabaseType> = DatabaseSettings[`auth_${Type}`]

const makers: { readonly [Type in DatabaseType]: MakeBackend<SettingsOf<Type>> } = {
  postgres: makeSqlBackend("postgres", (reach) =>
    Effect.flatMap(
      Effect.promise(() => import("./openPostgres.ts")),
      ({ openPostgres }) => openPostgres("postgres", reach)
    )),
  mysql: makeSqlBackend("mysql", (reach) =>
    Effect.flatMap(
      Effect.promise(() => import("./openMysql.ts")),
      ({ openMysqlSession }) => openMysqlSession("mysql", reach)
    )),
  redis: makeRedisBackend
}

export const makeBackend = <Type extends DatabaseType>(
  type: Type,
  settings: SettingsOf<Type>,
  host: BackendHost
): ReturnType<MakeBackend<SettingsOf<Type>>> => makers[type](settings, host)

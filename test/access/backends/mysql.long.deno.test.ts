// The contract of SQL back ends against MariaDB and MySQL, with a user that may only SELECT.
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeBackend } from "./makeBackend.ts"
import { rulesOfRows } from "../../../src/access/backends/rulesOfRows.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { mariaDb, mysql, type MysqlProduct, MysqlServer } from "../../support/MysqlServer.ts"
import { releaseOnly } from "../../support/releaseCheck.ts"
import { names, sqlSettings } from "./backendLog.ts"
import { sqlContract } from "./sqlContract.ts"

const contract = (product: MysqlProduct) => () => {
  const test = sqlContract({
    name: "mysql",
    missing: product.missing,
    start: () => MysqlServer.start(product),
    schema: [
      "create table mqtt_user (id int unsigned not null auto_increment primary key, username varchar(100) unique, password varchar(100), salt varchar(35), is_superuser tinyint(1) default 0, created datetime)",
      "insert into mqtt_user (username, password, salt, is_superuser) values ('bob', 'secret', 'pepper', 0), ('root', 'r', null, 1), ('zoë 🎉', 'ünï', null, 0), ('unset', null, null, null)",
      "create table mqtt_acl (id int unsigned not null auto_increment primary key, allow int, ipaddr varchar(60), username varchar(100), clientid varchar(100), access int not null, topic varchar(100) not null)",
      "insert into mqtt_acl (allow, ipaddr, username, clientid, access, topic) values (0, null, '$all', null, 1, '#'), (1, null, 'bob', null, 3, 'own/%u'), (1, '10.0.0.7', null, null, 1, 'x/#')",
      "create user mallory@localhost identified by 'right'",
      "create user broker@localhost identified by 'hunter2'",
      "grant select on emqttd.* to broker@localhost"
    ],
    make: (server, { wrongPassword = false, ...asking }, host) =>
      makeBackend("mysql", { ...sqlSettings, ...asking, url: server.url(wrongPassword ? "mallory" : "broker") }, host),
    foldingType: "varchar(100)",
    slowQuery: "select password, sleep(10) from mqtt_user where username = '%u'",
    noSuchTable: /^mysql: auth_query: Table 'emqttd.no_such_table' doesn't exist$/,
    badCredentials: /^mysql: Access denied for user 'mallory'@'localhost' \(using password: YES\)$/
  })

  test("reads is_superuser and allow from each type for a boolean", (make, server) =>
    Effect.gen(function* () {
      const types = ["boolean", "bit", "bit(16)", "bigint", "decimal(1)", "double", "binary(1)", "char(1)"]
      for (
        const [type, yes, no] of [
          ...types.map((one) => [one, "1", "0"]),
          ...["json", "enum('true','false')"].map((one) => [one, "'true'", "'false'"])
        ]
      ) {
        server.query(`drop table if exists flags; create table flags (name text, flag ${type});
          insert into flags values ('bob', ${yes}), ('eve', ${no})`)
        const backend = yield* make({
          superQuery: "select flag from flags where name = '%u'",
          aclQuery: "select flag as allow, 3 as access, '#' as topic from flags order by name"
        })
        assert.isTrue(yield* backend.isSuperuser(names), type)
        assert.isFalse(yield* backend.isSuperuser({ ...names, userName: "eve" }), type)
        const found = rulesOfRows("mysql", yield* backend.findRules(names))
        assert.deepStrictEqual(found instanceof InputError ? [found.reason] : found.rules.map(({ effect }) => effect), [
          "allow",
          "deny"
        ], type)
      }
    }))

  test("a name that the character set or the type lacks equals nothing", (make, server) =>
    Effect.gen(function* () {
      server.query(`create table narrow (id int, username text, clientid text) character set utf8mb3;
        insert into narrow values (12, 'bob', null), (0, '?', '?')`)
      const backend = yield* make({
        authQuery: "select username from narrow where username = '%u' or concat(id) = '%c'",
        aclQuery: "select id from narrow where username = '%u' or clientid = '%c'"
      })
      assert.isUndefined(yield* backend.findUser({ ...names, userName: "🎉", clientId: "12x" }))
      assert.deepStrictEqual(yield* backend.findRules({ ...names, clientId: "🎉" }), [{ id: 12 }])
    }))

  test(
    "reads the present rows on a server that pads texts and has no autocommit",
    (make, server) =>
      Effect.gen(function* () {
        server.query(
          `create table padded (username char(9), password char(9)); insert into padded values ('bob', 'old');
        set global autocommit = 0, sql_mode = 'ANSI,PAD_CHAR_TO_FULL_LENGTH'`
        )
        yield* Effect.addFinalizer(() =>
          Effect.sync(() => server.query("set global autocommit = 1, sql_mode = default"))
        )
        const backend = yield* make({ authQuery: "select username, password from padded where username = '%u'" })
        assert.deepStrictEqual(yield* backend.findUser(names), { password: "old", salt: null, userName: "bob" })
        server.query("delete from padded; commit")
        assert.isUndefined(yield* backend.findUser(names))
      })
  )
}

describe("MariaDB", contract(mariaDb))
describe("MySQL", releaseOnly, contract(mysql))

// Decides for the errors of MySQL and MariaDB whether a value, the settings or the moment is to blame. Their numbers
// come first, because most errors have the SQLSTATE HY000 or 42000, and some have a misleading one. Pure.
import type { ServerError } from "../../../access/backends/Backend.ts"
import type { Verdict } from "../../Sink.ts"

type Class = readonly [Verdict, meaning: string]

const unfit: Class = ["data", "a value does not fit"]
const constraint: Class = ["data", "a constraint is violated"]
const raised: Class = ["data", "a trigger or procedure has raised an error"]
const wrong: Class = ["setting", "the statement is wrong"]
const conflict: Class = ["passing", "another transaction is in the way"]
const failing: Class = ["passing", "the server or the connection has failed"]

const byNumber: ReadonlyArray<readonly [numbers: ReadonlyArray<number>, Class]> = [
  // Too large: a row, an undo record, a packet, a result of a function.
  [[1118, 1153, 1256, 1301, 1713], unfit],
  // Characters that a character set lacks.
  [[1300, 1366, 1977, 3854, 3988], unfit],
  // Arguments of functions: dates, patterns, base64, geometry, vectors.
  [[1139, 1411, 1441, 1525, 1958, 3037, 3048, 3049, 3616, 3617, 6136, 6138], unfit],
  // Patterns in MySQL.
  [[3685, 3686, 3688, 3689, 3690, 3691, 3692, 3693, 3694, 3695, 3696, 3697, 3698, 3699, 3700], unfit],
  // JSON: the first line is of MySQL, the second of MariaDB.
  [[3069, 3140, 3141, 3144, 3150, 3151, 3155, 3156, 3157, 3903, 3904, 3907], unfit],
  [[4035, 4036, 4037, 4038, 4039, 4040, 4048, 4049, 4050], unfit],
  // No partition for the row, the CHECK of a view or table, more than one row for a variable.
  [[1172, 1369, 1526, 1591, 1748, 3819], constraint],
  [[1643, 1644], raised],
  [[1205, 1206, 1213, 1412, 1615, 1689, 3058, 3101, 3572], conflict],
  [[1021, 1037, 1038, 1040, 1041, 1114, 1135, 1197, 1203, 1226, 1461, 3019], [
    "passing",
    "the server lacks memory, disk or connections"
  ]],
  [[1207, 1223, 1290, 1792, 1836, 1874, 3989], ["passing", "the server only reads"]],
  // Errors of the storage engine or of a commit, crashed tables, time limits, ended sessions.
  [[1030, 1034, 1180, 1181, 1184, 1194, 1195, 1243, 1317, 1927, 1969, 3024, 3100, 3169, 4031], failing],
  [[1044, 1045, 1142, 1143, 1227, 1370, 1449, 1820, 1862], ["setting", "the user lacks a right"]],
  [[1046, 1049, 1146, 1932], ["setting", "a table or database is missing"]],
  [[1054], ["setting", "a column is missing"]],
  [[1364, 1423], ["setting", "the statement leaves out a column that has no default"]],
  // An ambiguous column, wrong numbers of columns, tables and columns that cannot be written.
  [[1036, 1052, 1058, 1093, 1136, 1222, 1241, 1288, 1295, 1348, 1356, 1390, 1442, 1471, 1906, 3105], wrong]
]

const byState: ReadonlyArray<readonly [states: RegExp, Class]> = [
  [/^(?:01|22)/, unfit],
  [/^(?:21|23|44)/, constraint],
  [/^(?:02|20|45)/, raised],
  [/^(?:40|XA)/, conflict],
  [/^(?:08|25|70|HY001)/, failing],
  [/^(?:0A|0K|24|28|2F|35|3D|42)/, wrong]
]

export const classifyMysql = ({ code, number = 0 }: ServerError): Class =>
  byNumber.find(([numbers]) => numbers.includes(number))?.[1] ?? byState.find(([states]) => states.test(code))?.[1] ??
    ["doubtful", "the statement or a value is wrong"]

// Asks the compiler which fields of the core the features set. A pattern cannot tell whose field `a.b = c` sets.
import * as path from "node:path"
import * as ast from "typescript/unstable/ast"
import { API } from "typescript/unstable/async"

const { EqualsToken, FirstAssignment, LastAssignment, ThisKeyword } = ast.SyntaxKind

/** The field that this node assigns to, or whose `set` it calls. A class may set the fields that it inherits. */
const targetOf = (node: ast.Node): ast.PropertyAccessExpression | undefined => {
  if (ast.isBinaryExpression(node) && ast.isPropertyAccessExpression(node.left)) {
    const { left, operatorToken: { kind } } = node
    const isCounted = kind !== EqualsToken && left.name.text.endsWith("_total")
    const isAssigned = kind >= FirstAssignment && kind <= LastAssignment
    return isAssigned && !isCounted && left.expression.kind !== ThisKeyword ? left : undefined
  }
  const callee = ast.isCallExpression(node) ? node.expression : undefined
  return callee && ast.isPropertyAccessExpression(callee) && callee.name.text === "set" ? callee : undefined
}

/** Returns lines such as "features/a/b.ts sets metrics/Counters.ts: tracker". `files` are below `src`. */
export const coreFieldsSetByFeatures = async (src: string, files: ReadonlyArray<string>) => {
  const api = new API({ cwd: src })
  try {
    const [project] = (await api.updateSnapshot({ openProject: path.join(src, "../tsconfig.json") })).getProjects()
    const found = new Set<string>()
    for (const file of files) {
      const targets: Array<ast.PropertyAccessExpression> = []
      const visit = (node: ast.Node): void => {
        const target = targetOf(node)
        if (target !== undefined) targets.push(target)
        node.forEachChild(visit)
      }
      visit(await project.program.getSourceFile(path.join(src, file)))
      if (targets.length === 0) continue
      const symbols = await project.checker.getSymbolAtLocation(targets.map(({ name }) => name))
      for (const [index, { expression, name }] of targets.entries()) {
        const owner = ownerOf(src, symbols[index])
        // The general tools have containers with `set`. Only a SetOnce in a field of the core is a slot.
        const isSetOnce = owner === "base/std/hooks.ts"
        if (owner === undefined || (owner.startsWith("base/") && name.text === "set" && !isSetOnce)) continue
        const field = isSetOnce && ast.isPropertyAccessExpression(expression) ? expression.name : name
        const holder = field === name ? owner : ownerOf(src, await project.checker.getSymbolAtLocation(field))
        if (holder !== undefined) found.add(`${file} sets ${holder}: ${field.text}`)
      }
    }
    return [...found]
  } finally {
    await api.close()
  }
}

/** The file that declares the symbol. Undefined if that is no file of the core. */
const ownerOf = (src: string, symbol?: { readonly declarations: ReadonlyArray<{ readonly path: string }> }) => {
  const file = path.relative(src, symbol?.declarations[0]?.path ?? "/").split(path.sep).join("/")
  return /^(?:\.\.|features)\//.test(file) || file === "" || path.isAbsolute(file) ? undefined : file
}

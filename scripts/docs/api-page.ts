import { readFileSync } from 'node:fs'

const read = (path: string): string => readFileSync(new URL(`../../src/${path}`, import.meta.url), 'utf8')

/** test/lab/rollout.lab.ts takes this program from the page and runs it. */
const example = `import { setTimeout as sleep } from 'node:timers/promises'
import { MusterClient } from 'muster'

const [socket, key, fingerprint, image] = process.argv.slice(2)
await using client = new MusterClient({ socket, key })

for (const node of (await client.nodes()).items) console.log(node.name, node.role, node.liveness)

const [{ nodeId }] = await client.admit([fingerprint])
const isReady = (node) => node.nodeId === nodeId && node.phase === 'k3s-ready'
while (!(await client.nodes()).items.some(isReady)) await sleep(1000)

const { outcome, rollout } = await client.rollOutImage(image, {
  signal: AbortSignal.timeout(3_600_000),
  onEvent: (event) => {
    if (event.type === 'warning') console.warn(event.message)
  },
})
for (const node of rollout.items) console.log(node.name, node.system?.version, node.progress)
process.exitCode = outcome === 'done' ? 0 : 1`

const introduction = `# Client and HTTP API

<!-- Generated from src/client and src/api by \`npm run docs\`. -->

Every node's agent serves an HTTP API on a unix socket. \`MusterClient\` is the typed Node.js client for it, and the
\`muster\` command is built on that client. Use the client to change a cluster, because it signs requests and uploads
images. For reading, plain HTTP is enough.

[Example](#example) · [What a script signs](#what-a-script-signs) · [Methods](#methods) · [Client types](#client-types) ·
[HTTP routes](#http-routes) · [Resources](#resources)

## Example

This program lists the nodes, admits a pending one, and rolls out an image:

\`\`\`js
${example}
\`\`\`

Save it as \`operate.mjs\` in a project that has the \`muster\` package installed. Run it with Node.js 24, as root on a node
or on the computer that runs a lab. Its arguments are the agent's socket, the operator key, the fingerprint that the new
machine's console shows, and the image:

\`\`\`
node operate.mjs /run/muster/agent.sock muster-operator.key 12ab-34cd-56ef-7890 muster.tar
\`\`\`

From your own computer, use \`new MusterClient({ host: 'admin@192.0.2.7', key })\`. All calls then share one SSH connection,
and the key never leaves your computer.

## What a script signs

The client does not trust the node that it talks to. It signs what you pass to it, and repeats the other settings only in a
form that the cluster verifies ([security.md](security.md#what-your-key-signs)). Other values from the node go to your
\`confirm\` callback first:

* the id behind a name or hostname that you admit, ban, unblock or remove,
* the addresses that a ban blocks,
* repeated settings that the cluster cannot verify, for example while a request of another key is pending.

**Without \`confirm\`, such a call fails with \`ERR_NOT_CONFIRMED\`, and nothing is signed.** So admit by fingerprint, and name
nodes by id. \`confirm: () => true\` trusts the node completely. Two things always come from the node: which cluster a request
is for, so use one key per site, and the ids of the nodes that a rollout excludes by name.`

const methodsIntroduction = `## Methods

\`new MusterClient(options)\` takes [\`ClientOptions\`](#clientoptions). The last argument of every method takes \`signal\` and
\`onEvent\` ([\`RequestOptions\`](#requestoptions), [\`ClientEvent\`](#clientevent)). A call rejects with a \`MusterError\`, or
with an \`AgentError\` if the agent refuses it. Both have a stable \`code\` ([errors.md](errors.md)) and a \`hint\`. The client
never prints, prompts or exits. A call fails immediately if the agent is not running, and waits at least a minute for a slow one.`

const routesIntroduction = `## HTTP routes

The socket is \`/run/muster/agent.sock\`, and only root can open it:

\`\`\`
curl --unix-socket /run/muster/agent.sock http://agent/v1/status
\`\`\`

A GET takes its request as a query, and a POST as a JSON body. A stream responds with one JSON value per line. Errors are an
[\`ErrorResource\`](#errorresource), with status 400 (invalid request or unknown route), 404 (not ready), 409 (refused) or 500.`

const resourcesIntroduction = `## Resources

Within \`muster/v1\`, fields are only ever added. An \`Instant\` is in milliseconds on the agent's monotonic clock, so
\`now - since\` is an age. The package exports the resource types.`

/** docs/reference/api.md, from the route table, the methods of the client, and the types of both. */
export function apiPage(): string {
  const clientTypes = declarationsOf(read('client/types.ts'))
  const resources = ['resources', 'site-resources', 'volume-resources', 'app-resources'].flatMap((name) =>
    declarationsOf(read(`api/${name}.ts`)),
  )
  const known = new Set([...clientTypes, ...resources].map(({ name }) => name))
  const link = (type: string): string => {
    const name = type.match(/\w+/g)?.find((word) => known.has(word))
    // It stands in a table, where even a pipe in backquotes would end the cell.
    const code = `\`${type.replaceAll('readonly ', '').replaceAll('|', String.raw`\|`)}\``
    return name === undefined ? code : `[${code}](#${name.toLowerCase()})`
  }
  const sections = [
    introduction,
    methodsIntroduction,
    ...methodTables(link),
    '## Client types',
    ...clientTypes.map(declarationSection),
    routesIntroduction,
    routeTable(link),
    resourcesIntroduction,
    ...resources.map(declarationSection),
  ]
  return `${sections.join('\n\n')}\n`
}

type Link = (type: string) => string

/** Throws if a route has no comment, or a form that this does not know. */
function routeTable(link: Link): string {
  const source = read('api/routes.ts')
  const rows = [
    ...source.matchAll(/\/\*\* (.*) \*\/\n {2}'((?:GET|POST) \S+)': (Call|Stream)<([^,\n]+)(?:, (\w+))?>\n/g),
  ].map(
    ([, comment, route, kind, response, request]) =>
      `| \`${route}\` | ${request === undefined ? '' : link(request)} | ${kind === 'Stream' ? 'stream of ' : ''}${link(response!)} | ${comment} |`,
  )
  if (rows.length !== source.match(/^ {2}'[A-Z]+ /gm)?.length) throw new Error('a route cannot be documented')
  return ['| route | takes | returns | description |', '|---|---|---|---|', ...rows].join('\n')
}

/** One table for each group of methods, which a line comment begins. Throws if a method has no comment. */
function methodTables(link: Link): readonly string[] {
  const [, ...groups] = read('client/client.ts').split(/^ {2}\/\/ (?=[A-Z].*\n\n)/m)
  return groups.map((group) => {
    const methods = group.matchAll(
      /\/\*\* (.*) \*\/\n {2}(?:async \*?)?(\w+)\(([^)]*)\): (Promise|AsyncGenerator)<(.*)> \{\n/g,
    )
    const rows = [...methods].map(([, comment, name, parameters, kind, result]) => {
      const [, words = '', options] =
        /^\s*((?:(?!options)\w+\??:[^,]*,\s*)*)(?:options\??: (.*?)(?: = \{\})?,?\s*)?$/.exec(parameters!)!
      const positional = words.match(/\w+\??(?=:)/g)?.join(', ') ?? ''
      const returns = result === 'void' ? '' : `${kind === 'Promise' ? '' : 'stream of '}${link(result!)}`
      return `| \`${name}(${positional})\` | ${options === undefined ? '' : link(options)} | ${returns} | ${comment} |`
    })
    if (rows.length !== group.match(/^ {2}(?:async \*?)?\w+\(/gm)?.length)
      throw new Error('a method cannot be documented')
    return [
      `### ${group.split('\n', 1)[0]}`,
      '',
      '| method | options | returns | description |',
      '|---|---|---|---|',
      ...rows,
    ].join('\n')
  })
}

interface Declaration {
  readonly name: string
  readonly comment: string
  readonly code: string
}

/** The interfaces and types of a file. A blank line ends each. */
function declarationsOf(source: string): readonly Declaration[] {
  return source.split('\n\n').flatMap((block) => {
    const [, comment = '', code, name] =
      /^(?:\/\*\*([^]*?)\*\/\n)?(?:export )?((?:interface|type) (\w+)[^]*)$/.exec(block) ?? []
    if (code === undefined || name === undefined) return []
    return [
      { name, comment: comment.replaceAll(/^ \*/gm, '').replaceAll(/\s+/g, ' ').trim(), code: code.trim() },
    ]
  })
}

function declarationSection({ name, comment, code }: Declaration): string {
  return `### ${name}\n\n${comment}\n\n\`\`\`ts\n${code.replaceAll('readonly ', '')}\n\`\`\``
}

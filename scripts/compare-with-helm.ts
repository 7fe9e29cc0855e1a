// `npm run compare -- DIRECTORY [NAME…]` installs, upgrades and rolls back each chart and kustomization in a directory, once
// with plain Helm or kubectl and once with muster, and compares what a real Kubernetes API has stored. NAME.yaml beside a
// chart has its values. Needs etcd.
import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/errors/index.ts'
import { ApiServer } from '../test/support/api-server.ts'
import { compareWithPlain } from './compare/compare.ts'

const [directory, ...wanted] = process.argv.slice(2)
if (directory === undefined) throw new Error('name a directory with charts and kustomizations')
const names =
  wanted.length > 0
    ? wanted
    : readdirSync(directory).filter((name) => statSync(join(directory, name)).isDirectory())
const server = new ApiServer()
let failed = 0
try {
  // No webhook has a pod here.
  await server.start(['MutatingAdmissionWebhook', 'ValidatingAdmissionWebhook'])
  for (const name of names) {
    const { objects, differences } = await compareWithPlain(server, resolve(directory, name)).catch(
      (error: unknown) => ({
        objects: 0,
        differences: [messageOf(error)],
      }),
    )
    if (differences.length > 0) failed++
    const lines = differences.slice(0, 10).map((line) => `    ${line.slice(0, 600)}`)
    console.log(
      [`${lines.length > 0 ? 'FAILED' : 'ok    '} ${name}: ${objects} objects`, ...lines].join('\n'),
    )
  }
} finally {
  await server.stop()
}
console.log(`${names.length - failed} passed, ${failed} failed`)
process.exitCode = failed > 0 || names.length === 0 ? 1 : 0

// Keeps two real nodes with pods busy, and fails if an agent's memory, descriptors, threads or children grow. Needs root.
//   npm run soak -- [--minutes N] [--k3s PATH]
import { readdirSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { MusterClient } from '../src/client/client.ts'
import { agentPid } from '../src/lab/hosts.ts'
import type { Lab } from '../src/lab/lab.ts'
import { checkHello, inNotes, printsSoon, succeed, writeHello } from '../test/lab/application/hello.ts'
import { provideTestTools } from '../test/support/tools.ts'
import { installHello, onSite } from './bench/hello-site.ts'

/** By how much the last third of the rounds may exceed the second. In the first, code is loaded and compiled. */
const tolerances = { megabytes: 8, descriptors: 4, threads: 0, children: 1 }
const roundsMin = 6

type Sample = Readonly<Record<keyof typeof tolerances, number>>

const { values: flags } = parseArgs({
  options: { minutes: { type: 'string', default: '60' }, k3s: { type: 'string' } },
})
if (!/^\d+$/.test(flags.minutes)) throw new Error(`--minutes is a whole number, not ${flags.minutes}`)

await provideTestTools()
const rounds = await onSite({ nodes: 2, k3s: flags.k3s }, async (lab) => {
  await installHello(lab)
  await printsSoon(lab, `${inNotes} '/busybox seq 1000 >/data/rows; echo written'`, /written/)
  // An agent that restarts fails the soak, because its process is gone.
  const agents = lab.hosts.map((host) => agentPid(lab.state, host)!)
  const end = performance.now() + 60_000 * Number(flags.minutes)
  const samples: (readonly Sample[])[] = []
  while (performance.now() < end || samples.length < roundsMin) {
    await playRound(lab, `1.${samples.length + 1}.0`)
    samples.push(agents.map(sampleOf))
    console.log(`round ${samples.length}: ${JSON.stringify(samples.at(-1))}`)
  }
  return samples
})

const third = Math.floor(rounds.length / 3)
for (const host of rounds[0]!.keys())
  for (const [name, tolerance] of Object.entries(tolerances)) {
    const values = rounds.map((round) => round[host]![name as keyof Sample])
    // A leak raises the floor. Above it, a sample depends on when memory was last collected.
    const [before, after] = [Math.min(...values.slice(-2 * third, -third)), Math.min(...values.slice(-third))]
    const hasGrown = after > before + tolerance
    console.log(`${hasGrown ? 'GROWS' : 'flat '} h${host + 1} ${name}: ${before}, then ${after}`)
    if (hasGrown) process.exitCode = 1
  }

/** A release, backups of new data, a move of the volume, and what dashboards and operators ask meanwhile. */
async function playRound(lab: Lab, version: string): Promise<void> {
  writeHello(lab, version)
  await succeed(lab, `${inNotes} '/busybox head -c 10000000 /dev/urandom >/data/noise'`)
  await succeed(lab, 'muster app build hello --out next.app; muster app apply next.app; rm next.app')
  await succeed(lab, 'muster backup create --force etcd.age')
  const clients = lab.hosts.map(({ name }) => new MusterClient({ socket: lab.socket(name) }))
  for (const client of clients) {
    await client.backUpVolumes({})
    for (let count = 0; count < 20; count++) await Promise.all([client.status(), client.volumes()])
  }
  const { node } = (await clients[0]!.volumes()).items.find(({ state }) => state === 'available')!
  await succeed(lab, `muster volume move hello/notes --to ${node === 'h1' ? 'h2' : 'h1'} --yes`)
  await succeed(
    lab,
    'muster status --all || true; muster events; muster support bundle.tgz; rm bundle.tgz',
    node,
  )
  // As from a laptop, where each command is a peer that the node has never seen.
  await succeed(lab, 'for each in $(seq 15); do muster --host h1.muster.internal get nodes; done', 'h2')
  await checkHello(lab, version)
}

function sampleOf(pid: number): Sample {
  const read = (name: string): string => readFileSync(`/proc/${pid}/${name}`, 'utf8')
  return {
    megabytes: Math.round(Number(/RssAnon:\s*(\d+)/.exec(read('status'))?.[1]) / 1_000),
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
    threads: readdirSync(`/proc/${pid}/task`).length,
    children: read(`task/${pid}/children`).split(' ').filter(Boolean).length,
  }
}

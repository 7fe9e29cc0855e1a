import { once } from 'node:events'
import { mkdtempDisposableSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createNetLab, type NetLab, type NetProcess } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'
import { p99Of, scpCommands } from './scp.ts'
import { inside, muster, run, until } from './tunnels.ts'

const program = fileURLToPath(new URL('chunks-host.ts', import.meta.url))
const delayLine = fileURLToPath(new URL('../../src/lab/delay-line.ts', import.meta.url))

const links = {
  lan: { title: 'a file on a LAN', megabytes: 500 },
  slow: { title: 'a file at 10 Mbit/s and 50 ms', megabytes: 12 },
}

/** Copies a file from disk to disk with the chunk transfer and with scp, and pings through the overlay meanwhile. */
export async function measureChunks(runs: number, link: keyof typeof links): Promise<readonly Figure[]> {
  const { title, megabytes } = links[link]
  using directory = mkdtempDisposableSync(join(tmpdir(), 'muster-bench-'))
  const [original, copy] = [join(directory.path, 'original'), join(directory.path, 'copy')]
  run('sh', '-c', `openssl rand ${megabytes * 1e6} >"$0" && sync "$0"`, original)
  await using lab = await createNetLab('bench', [{ ipv4: '192.0.2.1/24' }, { ipv4: '192.0.2.2/24' }, {}])
  if (link === 'slow') await slowDown(lab)
  const [from, to] = [lab.host(0), lab.host(1)]
  const scp = scpCommands(directory.path)
  from.spawn('env', scp.serve)
  const [sender, receiver] = [from, to].map((host, index) =>
    host.spawn('env', ['MALLOC_ARENA_MAX=1', process.execPath, program, String(index)]),
  )
  const { address } = await muster.start([from, to])
  await until(() => inside(from, 'ping', '-c', '1', '-W', '1', address))
  const { id } = await ask<{ id: string }>(sender!, { path: original })
  const timed = async <T>(work: () => Promise<T>) => {
    const ping = from.spawn('ping', ['-i', '0.02', address])
    const startedAt = performance.now()
    const result = await work()
    const speed = (1_000 * megabytes) / (performance.now() - startedAt)
    await ping.kill()
    run('cmp', original, copy)
    rmSync(copy)
    return { result, speed, p99: p99Of(ping.lines.join('\n')) }
  }
  const both = async () => ({
    own: await timed(() => ask<{ linkMs: number }>(receiver!, { id, path: copy })),
    peer: await timed(() => once(to.spawn('env', scp.copy(`192.0.2.1:${original}`, copy)).child, 'exit')),
  })
  const results = [await both()]
  while (results.length < runs) results.push(await both())
  return [
    { what: title, unit: 'MB/s', values: results.map(({ own }) => own.speed) },
    { what: '  with scp', unit: 'MB/s', values: results.map(({ peer }) => peer.speed) },
    {
      what: '  against scp',
      unit: 'x',
      goal: { of: 'p50', least: 0.5 },
      values: results.map(({ own, peer }) => own.speed / peer.speed),
    },
    { what: "  the overlay's p99 round trip", unit: 'ms', values: results.map(({ own }) => own.p99) },
    { what: '  the same during scp', unit: 'ms', values: results.map(({ peer }) => peer.p99) },
    {
      what: '  slowest request on the same connection',
      unit: 'ms',
      values: results.map(({ own }) => own.result.linkMs),
    },
  ]
}

function ask<T>(host: NetProcess, command: object): Promise<T> {
  host.tell(command)
  return host.until('its answer', (line) => line as T, 300_000, host.lines.length)
}

/** Rewires the first two hosts through the third, which has the delay, the bottleneck and a modem's deep queue. */
async function slowDown(lab: NetLab): Promise<void> {
  const middle = lab.host(2)
  await middle.node(delayLine, 'tap0', 'tap1', '25').until('the delay line', (line) => line === 'forwarding')
  for (const side of [0, 1]) {
    const host = lab.host(side)
    host.ip('link', 'del', 'eth0')
    inside(
      middle,
      'sh',
      '-ec',
      `ip link add br${side} up type bridge mcast_snooping 0
      ip link add wire${side} up master br${side} type veth peer name eth0 netns ${host.name}
      ip link set tap${side} up master br${side}
      tc qdisc add dev wire${side} root tbf rate 10mbit burst 10k latency 1s`,
    )
    host.ip('addr', 'add', `192.0.2.${side + 1}/24`, 'dev', 'eth0')
    host.ip('link', 'set', 'eth0', 'up')
    // Linux's default, whatever this machine uses.
    host.ip('route', 'replace', '192.0.2.0/24', 'dev', 'eth0', 'congctl', 'cubic')
  }
}

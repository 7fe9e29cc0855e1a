// What a site at rest sends and receives outside, by cause. Each server has a port of its own, and TLS with one small
// certificate. nftables counts the IP packets in both directions.
import { spawn } from 'node:child_process'
import { appendFileSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { gateway } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { mustRun } from '../../src/lab/run.ts'
import { succeed, writeHello } from '../../test/lab/application/hello.ts'
import { atGateway, registryFor } from '../../test/lab/support/registry.ts'
import { bucketLogin, startMinio } from '../../test/support/minio.ts'
import { startRegistry } from '../../test/support/registry.ts'
import { type Figure, repeated } from './figures.ts'
import { installHello, onSite } from './hello-site.ts'

const { address4: outside } = gateway
const ports = { bucket: 9_443, heartbeat: 8_443 }
const minio = `${outside}:9000`

/** Two of the default intervals of channels, heartbeat and status. */
const idleSeconds = 600
const monthHours = 730
/** `muster.backup.offsite_interval` on a metered link. */
const meteredHours = 6

export async function measureUplink(runs: number, bundle: string, k3s?: string): Promise<readonly Figure[]> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'muster-bench-'))
  const [key, trusted, variables] = [
    join(directory.path, 'key'),
    join(directory.path, 'crt'),
    join(directory.path, 'env'),
  ]
  const request = `openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=outside -addext subjectAltName=IP:${outside}`
  await mustRun([...request.split(' '), '-keyout', key, '-out', trusted])
  writeFileSync(variables, `SSL_CERT_FILE=${trusted}`)
  const settings = `  backup: ${JSON.stringify({ s3: { ...bucketLogin, endpoint: `https://${outside}:${ports.bucket}` } })}
  alerts: { heartbeat_url: 'https://${outside}:${ports.heartbeat}/minio/health/live' }\n`
  const program = [process.execPath, `--env-file=${variables}`, bundle]
  return await onSite({ nodes: 1, k3s, program, settings }, async (lab, image) => {
    await using servers = new AsyncDisposableStack()
    servers.use(await startMinio(minio, atGateway(lab)))
    for (const port of Object.values(ports)) {
      const listen = `OPENSSL-LISTEN:${port},fork,verify=0,cert=${trusted},key=${key}`
      servers.use(spawn('env', [...atGateway(lab), 'socat', listen, `TCP:${minio}`], { stdio: 'ignore' }))
    }
    await installHello(lab)
    return await measure(lab, runs, await followChannels(lab, image, servers))
  })
}

/** Returns the port of each registry. */
async function followChannels(
  lab: Lab,
  image: string,
  servers: AsyncDisposableStack,
): Promise<Readonly<Record<string, number>>> {
  const os = servers.use(await registryFor(lab))
  const apps = servers.use(await startRegistry({ address: outside, enter: atGateway(lab) }))
  const etc = join(lab.hosts[0]!.root, 'etc')
  writeFileSync(join(etc, 'apps.crt'), apps.certificate)
  appendFileSync(
    join(etc, 'rancher/k3s/registries.yaml'),
    apps.registriesYaml('/etc/apps.crt').replace('configs:', ''),
  )
  const [osTag, appTag] = [`oci:${os.host}/os:stable`, `oci:${apps.host}/hello:stable`]
  await os.push(image, osTag)
  await succeed(
    lab,
    `cd /; unset MUSTER_SITE; muster rollout start --image ${osTag} --follow --operator-key ${operatorKeyOf(lab.state)}`,
  )
  writeHello(lab, '1.1.0')
  await succeed(
    lab,
    `export DOCKER_CONFIG=${apps.dockerConfig}; muster app build hello --out ${appTag}; muster app apply ${appTag} --follow`,
  )
  return {
    "the OS's channel": Number(os.host.split(':')[1]),
    "an application's channel": Number(apps.host.split(':')[1]),
  }
}

async function measure(
  lab: Lab,
  runs: number,
  channels: Readonly<Record<string, number>>,
): Promise<readonly Figure[]> {
  const polls = { ...channels, 'the heartbeat': ports.heartbeat, 'the status for the fleet': ports.bucket }
  const during = await countPorts(lab, Object.values(polls))
  // The releases are copied off-site once.
  await sleep(90_000)
  const hourly = (line: string): Promise<number[]> =>
    repeated(
      runs,
      async () => monthHours * (await during(() => succeed(lab, `${line}; sleep 10`)))(ports.bucket),
    )
  const etcd = await hourly('muster backup create --force etcd.age')
  const volume = await hourly('muster volume backup hello/notes')
  const idle = await repeated(runs, () => during(() => sleep(1_000 * idleSeconds)))
  const unit = 'MB/month'
  const others = [
    ...Object.entries(polls).map(([cause, port]) => ({
      what: `uplink for ${cause}`,
      unit,
      values: idle.map((at) => (at(port) * monthHours * 3_600) / idleSeconds),
    })),
    { what: 'uplink for the backups of an unchanged volume', unit, values: volume },
  ]
  const total = (hours: number): number[] =>
    etcd.map((each, run) => others.reduce((sum, { values }) => sum + values[run]!, each / hours))
  return [
    ...others,
    { what: 'uplink for the backups of etcd', unit, values: etcd },
    { what: '  in all', unit, values: total(1) },
    {
      what: `  with offsite_interval: ${meteredHours}h`,
      unit,
      goal: { of: 'p50', most: 500 },
      values: total(meteredHours),
    },
  ]
}

/** Returns a function that gives the megabytes of each port during some work. */
async function countPorts(
  lab: Lab,
  counted: readonly number[],
): Promise<(work: () => Promise<unknown>) => Promise<(port: number) => number>> {
  const nft = (line: string): Promise<string> => mustRun([...atGateway(lab), 'nft', line])
  await nft('add table inet bench')
  for (const [hook, field] of [
    ['input', 'dport'],
    ['output', 'sport'],
  ]) {
    await nft(`add chain inet bench ${hook} { type filter hook ${hook} priority 0; }`)
    for (const port of counted)
      await nft(
        `add counter inet bench port${port}; add rule inet bench ${hook} tcp ${field} ${port} counter name port${port}`,
      )
  }
  return async (work) => {
    await nft('reset counters table inet bench')
    await work()
    const text = await nft('list counters table inet bench')
    return (port) => {
      const bytes = Number(new RegExp(`port${port} [^}]*bytes (\\d+)`).exec(text)?.[1])
      if (!bytes) throw new Error(`nothing has reached port ${port}`)
      return bytes / 1e6
    }
  }
}

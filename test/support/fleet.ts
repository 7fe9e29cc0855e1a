import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stringify } from 'yaml'
import type { FleetRelease, SiteStatus } from '../../src/api/fleet-resources.ts'
import { signStatus, statusName } from '../../src/api/signed-status.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'

export function releaseWith(change: Partial<FleetRelease> = {}): FleetRelease {
  return {
    application: '',
    versions: ['1.4.0'],
    ids: ['a'.repeat(16)],
    channel: '',
    healthyMs: 7_200_000,
    ...change,
  }
}

/** A current status of three healthy servers. */
export function statusWith(change: Partial<SiteStatus> = {}): SiteStatus {
  const node = {
    role: 'server',
    isOnline: true,
    isReady: true,
    version: '0.5.0',
    k3sVersion: 'v1.33.1+k3s1',
    imageVersion: '1.4.0',
  }
  return {
    timeMs: Date.now(),
    intervalMs: 300_000,
    cluster: '3f9a1c07be52',
    writer: 'edge-1',
    nodes: [1, 2, 3].map((number) => ({ ...node, name: `edge-${number}` })),
    releases: [releaseWith(), releaseWith({ application: 'shop', versions: ['2.1.0'] })],
    problems: [],
    isUpdating: false,
    setback: '',
    backupMs: Date.now() - 720_000,
    ...change,
  }
}

export interface PaperSite {
  /** The path of its configuration. */
  readonly config: string
  readonly token: string
  /** The name of its status, and its path if the target is the fleet's directory. */
  readonly object: string
  readonly path: string
  signed(change?: Partial<SiteStatus>): Buffer
  /** Writes a status to that path. */
  report(change?: Partial<SiteStatus>): void
}

/** Sites without nodes. Their off-site target is a temporary directory, unless they are given another. */
export class PaperFleet implements Disposable {
  readonly directory: string = mkdtempSync(join(tmpdir(), 'muster-fleet-'))
  readonly file: string = join(this.directory, 'fleet.json')

  site(
    name: string,
    backup: object = { directory: this.directory },
    token: string = newNetwork({ name }).token,
  ): PaperSite {
    const config = join(this.directory, `${name}.yaml`)
    const object = statusName(keysOf(tokenOf(token), tokenPrimitives).networkId)
    const path = join(this.directory, object)
    const signed: PaperSite['signed'] = (change) => signStatus(statusWith(change), tokenOf(token).secret)
    writeFileSync(config, `#cloud-config\n${stringify({ muster: { token, backup } })}`)
    return { config, token, object, path, signed, report: (change) => writeFileSync(path, signed(change)) }
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true })
  }
}

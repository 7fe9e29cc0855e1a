import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleCommand } from '../../../scripts/bundle-command.ts'
import { newNetwork, writeOperatorKey } from '../../../src/client/operator.ts'
import { labCloudConfig } from '../../../src/lab/cloud-config.ts'
import { createLab, type Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { labHome } from '../../../src/lab/state.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { imageIn } from '../support/rollout.ts'
import { useRestic } from './database.ts'
import { withShop } from './manifest.ts'
import { startClient } from './shop.ts'

/** Boots three servers from an image, with default timers, the shop, and its client. @param k3s default: as `--pods` */
export async function createShopSite(
  name: string,
  k3s: string | undefined,
  healthSeconds: number = 120 * timeFactor,
): Promise<Lab> {
  const { token, operatorKey } = newNetwork({ name: 'shop' })
  const more = '  k3s: {disable: [metrics-server]}\n  volumes: {keep_free: 6}\n'
  await useRestic()
  const images = mkdtempSync(join(tmpdir(), 'muster-shop-'))
  try {
    const lab = await createLab({
      name,
      nodes: 3,
      config: withShop(labCloudConfig({ token, expect: 3, controlPlane: 3, mdns: true, peers: [], more })),
      image: imageIn(images, '1'),
      healthSeconds,
      program: [process.execPath, await bundleWithEarlyTrials(name)],
      ...(k3s === undefined ? { pods: true } : { k3s }),
    })
    await writeOperatorKey(operatorKeyOf(lab.state), operatorKey)
    await startClient(lab)
    return lab
  } finally {
    rmSync(images, { recursive: true, force: true })
  }
}

export function trialsWanted(lab: string): string {
  return join(labHome.directoryOf(lab), 'trials-wanted')
}

/** A server's first trial restore is due after an hour. In this bundle, one also follows each backup while a file asks for it. */
async function bundleWithEarlyTrials(name: string): Promise<string> {
  const path = fileURLToPath(new URL(`../../../.cache/lab/${name}.js`, import.meta.url))
  const transform = (code: string, id: string): string | undefined => {
    if (!id.endsWith('src/agent/features/backups/taker.ts')) return undefined
    assert.ok(code.includes('if (isTrialDue('), `${id} no longer asks isTrialDue`)
    return code.replace(
      'if (isTrialDue(',
      `if (process.getBuiltinModule('fs').existsSync(${JSON.stringify(trialsWanted(name))}) || isTrialDue(`,
    )
  }
  await bundleCommand(path, [{ name: 'early-trials', transform }])
  return path
}

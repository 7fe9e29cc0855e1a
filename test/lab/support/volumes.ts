import { fileURLToPath } from 'node:url'
import { bundleCommand } from '../../../scripts/bundle-command.ts'
import { newNetwork, writeOperatorKey } from '../../../src/client/operator.ts'
import { labCloudConfig } from '../../../src/lab/cloud-config.ts'
import { createLab, type Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { useRestic } from '../application/database.ts'

/** A site with real pods and restic. @param settings more lines below `muster:` */
export async function createVolumeSite(
  name: string,
  nodes: number,
  k3s: string | undefined,
  settings = '',
  options: Partial<Parameters<typeof createLab>[0]> = {},
): Promise<Lab> {
  const { token, operatorKey } = newNetwork({ name: 'till' })
  const more = `  k3s: {disable: [metrics-server, traefik]}\n  volumes: {keep_free: 6}\n${settings}`
  const program = fileURLToPath(new URL(`../../../.cache/lab/${name}.js`, import.meta.url))
  await useRestic()
  await bundleCommand(program)
  const lab = await createLab({
    program: [process.execPath, program],
    ...options,
    name,
    nodes,
    config: labCloudConfig({
      token,
      expect: nodes,
      controlPlane: nodes < 3 ? 1 : 3,
      mdns: true,
      peers: [],
      more,
    }),
    ...(k3s === undefined ? { pods: true } : { k3s }),
  })
  await writeOperatorKey(operatorKeyOf(lab.state), operatorKey)
  return lab
}

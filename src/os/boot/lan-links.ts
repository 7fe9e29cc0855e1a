import { networkInterfaces } from 'node:os'
import type { LanLinks } from '../../core/model/machine-ports.ts'
import { orElse } from '../../core/model/or-else.ts'
import type { RunProgram } from '../../core/ports.ts'
import { systemPaths } from '../model/layout.ts'
import { cardsOf, lanSettingOf, planNetwork } from './plan-network.ts'
import { exists, makeDirectory, readIfThere, under, writeWhole } from './rooted-files.ts'

/** Port `LanLinks` on networkd. Nothing of it outlasts a boot, so that every boot looks for a squatter first. */
export function lanLinks(root: string, run: RunProgram): LanLinks {
  return {
    cards: () =>
      cardsOf(root)
        .filter(({ name }) => !exists(root, `/sys/class/net/${name}/wireless`))
        .map(({ name, mac }) => ({
          name,
          mac,
          // The file of a link that is down cannot be read.
          hasCarrier: orElse(() => readIfThere(root, `/sys/class/net/${name}/carrier`), '')?.trim() === '1',
          addresses: (networkInterfaces()[name] ?? []).flatMap(({ family, address }) =>
            family === 'IPv4' && !address.startsWith('169.254.') ? address : [],
          ),
        })),
    async holderOf(address, { name }) {
      const own = cardsOf(root).map(({ mac }) => mac)
      const arping = [
        under(root, systemPaths.busybox),
        'arping',
        '-D',
        '-c',
        '2',
        '-w',
        '2',
        '-I',
        name,
        address,
      ]
      const { exitCode, stdout, stderr } = await run(arping)
      const replies = [...stdout.matchAll(/reply from \S+ \[([\da-f:]+)\]/g)].map(([, mac = '']) =>
        mac.replaceAll(/\b([\da-f])\b/g, '0$1'),
      )
      if (exitCode !== 0 && replies.length === 0) throw new Error(`cannot probe ${address}: ${stderr.trim()}`)
      return replies.find((mac) => !own.includes(mac))
    },
    current: () => lanSettingOf(root) ?? undefined,
    async set(setting) {
      writeWhole(root, systemPaths.lanAddress, JSON.stringify(setting ?? null), { mode: 0o644 })
      // The agent's umask would hide a new directory from networkd.
      makeDirectory(root, '/run/systemd/network', { mode: 0o755 })
      for (const action of planNetwork(root))
        if (action.kind === 'file') writeWhole(root, action.path, action.content, { mode: 0o644 })
      const { exitCode, stderr } = await run([under(root, '/usr/bin/networkctl'), 'reload'])
      if (exitCode !== 0) throw new Error(`networkd does not reload: ${stderr.trim()}`)
    },
  }
}

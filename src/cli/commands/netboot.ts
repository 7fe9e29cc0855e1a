import { netbootLimits } from '../../api/netboot-limits.ts'
import type { NetbootResource, NetbootTerms } from '../../api/netboot-resources.ts'
import type { NetbootOptions } from '../../client/types.ts'
import { counted, formatAge } from '../../core/status/phrases.ts'
import { errorText } from '../../errors/index.ts'
import type { BootServerInit } from '../../os/netboot/server.ts'
import { formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf, rootOf } from '../agent-access.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { checkAgainstIso, mediaConfig } from '../checked-config.ts'
import {
  agentFlags,
  type Command,
  type Flag,
  type Invocation,
  outputFlag,
  rootFlag,
  timeFlag,
} from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'

const windowFlags: Readonly<Record<string, Flag>> = {
  machines: { type: 'string', value: 'N', summary: 'stop after this many machines' },
  for: timeFlag('1h', 'stop after this time'),
  mac: {
    type: 'string',
    value: 'A,B',
    multiple: true,
    summary: 'boot only machines with these MAC addresses',
  },
  interface: {
    type: 'string',
    mayBeEmpty: true,
    value: 'NAME',
    summary: 'the network interface, if there are several',
  },
}

export const netbootCommands: readonly Command[] = [
  {
    path: ['netboot'],
    summary: 'Install machines over the network from an ISO on this computer',
    description: `Serves PXE and UEFI HTTP boot next to the network's own DHCP server, and needs root for their ports. Every machine
that boots from this network gets the configuration with the token, unless you limit that with --machines or --mac.
An installed machine is never installed again. See docs/guides/netboot.md.`,
    positionals: [{ name: 'ISO', inSite: (site) => site.isos()[0] }],
    flags: {
      config: {
        type: 'string',
        value: 'FILE',
        inSite: (site) => site.path('config'),
        summary: 'cloud-config to serve instead of the one on the ISO',
      },
      ...windowFlags,
    },
    examples: ['muster netboot --machines 3', 'muster netboot muster.iso --interface eth0'],
    run: serveIso,
  },
  {
    path: ['netboot', 'open'],
    subject: 'agent',
    summary: 'Let a node install new machines over the network',
    description: `The node serves the image that it runs and the site's configuration, with the current token, to machines on its
network that boot by PXE or UEFI HTTP. If the cluster admits by voucher, the key also signs one for as many machines,
valid until an hour after the window. An installed machine is never installed again. See docs/guides/netboot.md.`,
    flags: { ...windowFlags, ...signingFlags, ...agentFlags, ...outputFlag },
    examples: ['muster netboot open --machines 5 --for 1h'],
    run: async (invocation) => {
      const { flags, terminal } = invocation
      if (!flags.isSet('machines') && !flags.isSet('mac'))
        throw usage('limit the window with --machines N or --mac A,B')
      const client = await clientOf(invocation)
      const resource = await client.openNetboot(windowOf(invocation), optionsOf(invocation))
      await print(invocation, resource)
      const { dhcpLines } = await import('../../os/netboot/dhcp-lines.ts')
      if (resource.window)
        terminal.stderr.write(`\n${dhcpLines(resource.window.address, resource.window.architecture)}`)
    },
  },
  {
    path: ['netboot', 'status'],
    subject: 'agent',
    summary: "Show a node's window for network boot, and the machines that have asked",
    flags: { ...agentFlags, ...outputFlag },
    examples: ['muster netboot status'],
    run: async (invocation) =>
      print(invocation, await (await clientOf(invocation)).netboot(optionsOf(invocation))),
  },
  {
    path: ['netboot', 'close'],
    subject: 'agent',
    summary: "Close a node's window for network boot",
    flags: { ...agentFlags, ...outputFlag },
    examples: ['muster netboot close'],
    run: async (invocation) =>
      print(invocation, await (await clientOf(invocation)).closeNetboot(optionsOf(invocation))),
  },
  {
    path: ['machine', 'serve-netboot'],
    summary: 'Serve the running image to new machines',
    description: 'Started by the agent for `muster netboot open`.',
    flags: rootFlag,
    examples: ['muster machine serve-netboot'],
    run: async (invocation) => {
      const { runBootProcess } = await import('../../os/netboot/server-process.ts')
      const { validateConfig } = await import('../../client/validate-config.ts')
      await runBootProcess(rootOf(invocation), invocation.signal, (sources) =>
        validateConfig(sources, 'either'),
      )
    },
  },
  {
    path: ['machine', 'fetch-config'],
    summary: 'Print the configuration that a boot server has for this machine',
    description: 'Run by the initrd during a network boot.',
    positionals: [{ name: 'URL' }, { name: 'MACS' }],
    flags: { apps: { type: 'string', value: 'FILE', summary: 'also write its applications to this file' } },
    examples: ['muster machine fetch-config http://192.0.2.7:4712 52:54:00:12:34:56'],
    run: async ({ words: [url = '', macs = ''], flags, terminal }) => {
      const { fetchConfig } = await import('../../os/netboot/sealed-config.ts')
      const { config, saveApps } = await fetchConfig(url, macs)
      terminal.stdout.write(config)
      const path = flags.text('apps')
      // The machine has taken its place, and may still get them from another node.
      if (path !== undefined)
        await saveApps(path).catch((error: unknown) =>
          terminal.stderr.write(`warning: the applications were not downloaded: ${errorText(error)}\n`),
        )
    },
  },
]

function windowOf({ flags }: Invocation): NetbootOptions {
  const macs = flags.texts('mac').flatMap((list) => list.split(','))
  const machines = flags.text('machines') ?? String(macs.length || netbootLimits.machines)
  return {
    machines: wholeNumber('machines', machines, 1, netbootLimits.machines),
    durationMs: durationMs('for', flags.text('for') ?? ''),
    macs,
    interface: flags.text('interface'),
  }
}

async function serveIso(invocation: Invocation): Promise<void> {
  const { words, flags, terminal, signal } = invocation
  const { netbootTerms } = await import('../../client/netboot.ts')
  const { bootImageOfIso } = await import('../../os/image/boot-image.ts')
  const { dhcpLines } = await import('../../os/netboot/dhcp-lines.ts')
  const { openLan } = await import('../../os/netboot/lan.ts')
  const { serveBoot } = await import('../../os/netboot/server.ts')
  const terms = netbootTerms(windowOf(invocation))
  const [iso = ''] = words
  const { image, config: ofIso } = bootImageOfIso(iso)
  const path = flags.text('config')
  const { configFor, openMedia } = await import('../../os/image/media.ts')
  const config = path === undefined ? ofIso : configFor(openMedia(iso), await mediaConfig(invocation, path))
  if (config === '') throw usage(`${iso} has no configuration: pass one with --config FILE`)
  await checkAgainstIso(config, iso)
  const lan = openLan(flags.text('interface') ?? '')
  const { version, architecture } = image.manifest
  const say = (text: string): void => void terminal.stderr.write(`${text}\n`)
  const apps = await appsToServe(iso, config, say)
  const onListening = (): void => {
    say(dhcpLines(lan.address, architecture))
    say(
      `Serving version ${version} for ${architecture} on ${lan.name} (${lan.address}) for ${formatAge(terms.seconds * 1_000)}.`,
    )
    say(`Waiting for ${audience(terms)} to boot from the network. Press Ctrl+C to stop.`)
  }
  const reason = await serveBoot(
    {
      lan,
      image,
      config,
      apps,
      terms,
      barred: [],
      onListening,
      onMachine: ({ mac, state, detail }) => say(`${mac}  ${state}: ${detail}`),
    },
    signal,
  )
  say(`The window is closed: ${reason}.`)
}

/** They come with the key to their site's secrets, which the machines of another site must not get. */
async function appsToServe(
  iso: string,
  config: string,
  say: (line: string) => void,
): Promise<BootServerInit['apps']> {
  const { appsOnMedia, areAppsFor, readPack } = await import('../../apps/iso-pack.ts')
  const apps = await appsOnMedia(iso)
  if (apps === undefined) return undefined
  const { networkOfConfig } = await import('../../client/folder/tokens.ts')
  if (await areAppsFor(networkOfConfig(config), apps)) return () => readPack(apps)
  say(`warning: the applications of ${iso} are for another site than this configuration, and are not served`)
  return undefined
}

function audience({ machines, macs }: NetbootTerms): string {
  if (macs.length > 0) return `${counted(machines, 'machine')} of ${macs.join(', ')}`
  return machines === netbootLimits.machines ? 'any machine' : counted(machines, 'machine')
}

function print(invocation: Invocation, resource: NetbootResource): Promise<void> {
  return printResource(invocation.terminal, formatOf(invocation), resource, (view) => {
    const { window } = resource
    if (window === null) return 'No window is open on this node. Open one with `muster netboot open`.\n'
    const { terms, closed, machines } = window
    const served = machines.filter(({ state }) => state === 'served').length
    const head =
      closed === ''
        ? `Serving version ${window.version} for ${window.architecture} on ${window.interface} (${window.address}) for another ${formatAge(window.secondsLeft * 1_000)}.
Waiting for ${audience({ ...terms, machines: terms.machines - served })} to boot from the network.\n`
        : `The window is closed: ${closed}.\n`
    if (machines.length === 0) return head
    const table = formatTable(
      [
        { title: 'MACHINE', of: ({ mac }) => mac },
        { title: 'STATE', of: ({ state }) => state },
        { title: 'DETAIL', of: ({ detail }) => detail },
      ],
      machines,
      view,
    )
    return `${head}\n${table}`
  })
}

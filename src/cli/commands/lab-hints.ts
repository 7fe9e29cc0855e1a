import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { HostObservation } from '../../lab/observe.ts'
import type { LabState } from '../../lab/state.ts'
import { spelledCommand, spelledMuster } from './lab-outcome.ts'

/**
 * Commands to try in a running lab, each with a label. People run them from top to bottom, so each must still work after
 * the ones above it.
 */
export function labHints(
  {
    name,
    directory,
    groups,
    machine,
    places,
  }: Pick<LabState, 'name' | 'directory' | 'groups' | 'machine' | 'places'>,
  hosts: readonly HostObservation[],
): readonly (readonly [what: string, command: string])[] {
  const server = hosts.find((host) => host.status?.assignment?.role === 'control-plane')?.name ?? 'h1'
  const other = hosts.find((host) => host.name !== server && host.status?.assignment)
  const isActive = hosts.some((host) => host.status?.plan?.phase === 'active')
  const lab = spelledCommand('lab', name)
  const on = (command: string): string => lab(`exec ${server}`, ` -- ${command}`)
  return [
    [places === undefined ? 'list the hosts' : 'list hosts and places', lab('status')],
    ...(places === undefined
      ? []
      : [
          [
            'show paths to peers',
            lab(`exec ${hosts.at(-1)?.name ?? server}`, ' -- muster get peers'),
          ] as const,
        ]),
    ...(groups !== undefined && isActive ? [['list the k3s nodes', on('kubectl get nodes')] as const] : []),
    ['diagnose a node', on('muster why')],
    ['show the plan', on('muster get plan')],
    ['show who may join', on('muster access')],
    ['ping over the overlay', on(`ping -c3 ${other?.status?.assignment?.address4 ?? '10.144.0.1'}`)],
    changeHint(directory, on),
    ...(machine === undefined ? [] : [upgradeHint(directory, machine.version, on)]),
    ['kill and restart an agent', `${lab(`kill ${server}`)}; ${lab(`start ${server}`)}`],
    ['watch it in a browser', lab('dashboard')],
    ['remove the lab', lab('down')],
  ]
}

/** The same for a rehearsal, which is operated from its own laptop. */
export function rehearsalHints(name: string): readonly (readonly [what: string, command: string])[] {
  const lab = spelledCommand('lab', name)
  return [
    ['show the applications', lab('exec laptop', ' -- muster app status')],
    ['work in a copy of the folder', lab('exec laptop', ' -- bash')],
    ['look at a machine', lab('exec h1', ' -- systemctl status muster')],
    ['cut its power', `${lab('kill --power h1')}; ${lab('start h1')}`],
    ['end the rehearsal', lab('down')],
  ]
}

/** Builds a newer image and rolls it out. */
function upgradeHint(
  directory: string,
  version: string,
  on: (command: string) => string,
): readonly [string, string] {
  const image = join(directory, `${version}.1`)
  const rollout = on(`muster rollout start --image ${image} --operator-key ${keyIn(directory) ?? 'FILE'}`)
  return ['upgrade all hosts', `${spelledMuster()} lab image ${image}; ${rollout}`]
}

/** The operator's key, if the lab made its own token. */
function keyIn(directory: string): string | undefined {
  const key = join(directory, 'operator.key')
  return existsSync(key) ? key : undefined
}

function changeHint(directory: string, on: (command: string) => string): readonly [string, string] {
  const key = keyIn(directory)
  // Not the number of servers: that would change etcd's membership while the next hint kills a server's agent.
  const change = (file: string): string => on(`muster spec set timers.dead_after=1m --operator-key ${file}`)
  return key === undefined ? ['change it (with your key)', change('FILE')] : ['change a setting', change(key)]
}

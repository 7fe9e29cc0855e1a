import { MusterError, usage } from '../errors/index.ts'
import type { NetworkMode } from './addresses.ts'
import type { Fault } from './network-faults.ts'
import { type Location, locationIn, type Place, placeOf } from './places.ts'
import type { ProcessReference } from './processes.ts'
import { StateHome } from './state-home.ts'

/** One machine of the lab. */
export interface LabHost {
  readonly name: string
  /** Starts at 1 and is never reused within a lab. The addresses and the MAC follow from it. */
  readonly index: number
  /** First process of the host's pid namespace: when it dies, everything on the host dies. */
  readonly init: ProcessReference
  /** The host's own directory: `etc`, `var`, `run` and the agent's log are below it. */
  readonly root: string
  /** Set if it boots the muster OS from its disk (os/). Then `root` has only that disk, the ESP's files and the log. */
  readonly bootsOs?: true
}

/** A place whose router runs. */
export interface LabPlace extends Place {
  /** First process of the router. */
  readonly init: ProcessReference
  /** The process that delays the frames of its uplink. */
  readonly delayLine?: ProcessReference | undefined
}

/** Everything that a later command needs to find a lab again. Stored in `lab.json`. */
export interface LabState {
  readonly version: 1
  readonly name: string
  readonly directory: string
  /** Whether the lab runs in a user namespace of an ordinary user. */
  readonly rootless: boolean
  readonly network: NetworkMode
  readonly expect: number
  readonly controlPlane: number
  /** How to start muster: a program and its first arguments. */
  readonly program: readonly string[]
  /** Path of the wrapper around k3s or the contract double; empty: no k3s. */
  readonly k3s: string
  /** Directory of the image archives that hosts with pods import. A lab has no way out to a registry. */
  readonly containerImages?: string
  /** What hosts that run images are installed with; left out: hosts run the program of the lab and nothing else. */
  readonly machine?: {
    /** Directory of the image. */
    readonly image: string
    readonly version: string
    /** How long a start of a host may take to become healthy. */
    readonly healthSeconds: number
  }
  /** Set in a rehearsal, whose hosts are installed from a site's ISO. */
  readonly bootsOs?: true
  /** Control groups of the lab, one in each tree. Only a lab that runs pods has them. */
  readonly groups?: readonly string[]
  /** Directory into which tools were unpacked, laid out like `/`; empty if the machine has them installed. */
  readonly toolRoot: string
  /** First process of the lab. It holds the switch's namespaces, and when it dies, everything in the lab dies. */
  readonly init: ProcessReference
  readonly hosts: readonly LabHost[]
  /** Left out: all hosts are on one LAN. */
  readonly places?: readonly LabPlace[]
  /** Machines that run no agent. */
  readonly extras?: readonly LabHost[]
  /** Left out: the lab has no relay. */
  readonly relay?: { readonly process?: ProcessReference | undefined }
  readonly faults: readonly Fault[]
  /** Wall-clock time, for display. */
  readonly startedAt: string
}

/** Where the user's labs are stored. */
export const labHome: StateHome<LabState> = new StateHome('muster-lab', 'MUSTER_LAB_DIRECTORY', 'lab.json')

/** ERR_LAB_ABSENT for a name that no lab has. */
export function labAbsent(name: string): MusterError {
  return new MusterError('ERR_LAB_ABSENT', { name, labs: labHome.list() })
}

/** Reads, changes and writes the state in one synchronous step. Throws ERR_LAB_ABSENT. */
export function updateLabState(name: string, change: (state: LabState) => LabState): LabState {
  const state = labHome.load(name)
  if (state === undefined) throw labAbsent(name)
  const changed = change(state)
  labHome.save(changed)
  return changed
}

/** A place by name. Throws ERR_USAGE with the names that exist. */
export function placeNamed({ places = [] }: LabState, name: string): LabPlace {
  const place = places.find((candidate) => candidate.name === name)
  if (place !== undefined) return place
  const names = places.map((each) => each.name).join(', ') || 'none'
  throw usage(`the lab has no place named ${name}; its places are: ${names}`)
}

/** Changes a place in the state, and returns it. */
export function updatePlace(lab: string, name: string, change: (place: LabPlace) => LabPlace): LabPlace {
  const changed = updateLabState(lab, (state) => {
    const before = placeNamed(state, name)
    return { ...state, places: (state.places ?? []).map((each) => (each === before ? change(each) : each)) }
  })
  return placeNamed(changed, name)
}

/** Where a machine stands; undefined in a lab without places. */
export function locationOf({ places }: Pick<LabState, 'places'>, machine: string): Location | undefined {
  const place = placeOf(places, machine)
  return place && locationIn(place, machine)
}

/** A host by name. Throws ERR_LAB_HOST_UNKNOWN with the names that exist. */
export function hostOf(state: LabState, name: string): LabHost {
  const host = state.hosts.find((candidate) => candidate.name === name)
  if (host === undefined) {
    throw new MusterError('ERR_LAB_HOST_UNKNOWN', {
      name,
      names: state.hosts.map((candidate) => candidate.name).join(', '),
    })
  }
  return host
}

// Proves that the flags of a new k3s are found in its help, and that the table has those of the supported versions.
import { describe, expect, it } from 'vitest'
import { factsOfHelp, flawsOf } from '../../scripts/k3s/facts.ts'
import { isOwnedFlag, isServerFlag, unsupportedK3s } from '../../src/config/k3s-flags.ts'

/** The layout of k3s' command line library; the tabs are filled with spaces. */
const server = `NAME:
   k3s server - Run management server

USAGE:
   k3s server [OPTIONS]

OPTIONS:
   --config FILE, -c FILE                  (config) Load configuration from FILE (default: "/x") [$K3S_CONFIG_FILE]
   --debug                                 (logging) Turn on debug logs (default: false) [$K3S_DEBUG]
   -v value                                (logging) Number for the log level verbosity (default: 0)
   --tls-san value [ --tls-san value ]     (listener) Add more names to the certificate; see --advertise-address
   --cluster-reset-restore-path value      (db) Path to snapshot file to be restored
   --helm-controller-arg value [ --helm-controller-arg value ]  (flags) Customized flag
   --kubelet-arg value [ --kubelet-arg value ]  (agent/flags) Customized flag for kubelet process
   --disable value [ --disable value ]     (components) Do not deploy packaged components (valid values: coredns, servicelb, gateway-api-crd)
   --help, -h                              show help
`
const agent = `OPTIONS:
   --debug                                 (logging) Turn on debug logs
   --kubelet-arg value [ --kubelet-arg value ]  (agent/flags) Customized flag for kubelet process
   --help, -h                              show help
`

const flawsOfTable = (help: { server: string; agent: string }) =>
  flawsOf(factsOfHelp(help.server, help.agent))

describe('the help of k3s', () => {
  it('names each long flag once, and not those in its texts', () => {
    expect(factsOfHelp(server, agent)).toMatchObject({
      agent: ['debug', 'kubelet-arg'],
      manifests: ['coredns.yaml', 'gateway-api-crd.yaml'],
    })
    expect(factsOfHelp(server, agent).server).not.toContain('advertise-address')
  })

  it('shows what the table lacks, and on which machines the flag works', () => {
    expect(flawsOfTable({ server, agent })).toEqual([])
    const more = '   --new-thing value   (db) A flag of the next version\n'
    expect(flawsOfTable({ server: server + more, agent })).toEqual(['new-thing: missing; of servers'])
    expect(flawsOfTable({ server: server + more, agent: agent + more })).toEqual([
      'new-thing: missing; shared',
    ])
    expect(flawsOfTable({ server, agent: `${agent}   --tls-san value\n` })).toEqual([
      'tls-san: is not of servers alone',
    ])
  })
})

describe('the table of flags', () => {
  it('covers the versions whose containerd syncs its layers', () => {
    const versions = ['v1.34.13', 'v1.35.2+k3s1', 'v1.35.3+k3s1', 'v1.36.0', 'v1.37.4+k3s1', 'v1.38.0']
    expect(versions.filter((one) => unsupportedK3s(one) === undefined)).toEqual(versions.slice(2, 5))
  })

  it('keeps a reset out of the spec: k3s would exit on every server', () => {
    for (const name of ['cluster-reset', 'cluster-reset-restore-path']) {
      expect(isOwnedFlag(name)).toBe(true)
      expect(isServerFlag(name)).toBe(false)
    }
  })
})

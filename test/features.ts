/** A test with real processes: its file, and a part of its title. */
export type Step = readonly [file: string, title: string]

const lab = (name: string, title: string): Step => [`test/lab/${name}.lab.ts`, title]

/**
 * What muster does, and where each feature meets real processes in CI. CI runs exactly the lab and machine tests that are
 * named here, and fails unless every step has passed. Add a step to an existing site before you add a site.
 */
export const features: Readonly<Record<string, Step>> = {
  'three commands to kubectl': lab('three-commands', 'from the ISO to kubectl'),
  'upgrades from a base image': lab('three-commands', 'a newer base upgrades the site'),
  bootstrap: lab('main-job', 'five hosts become one cluster'),
  'power loss': lab('main-job', 'a power loss of all hosts changes no decision'),
  'k3s flags': lab('main-job', 'k3s takes new flags'),
  'pods, DNS and volumes': lab('application', 'bootstrap'),
  'applications on install media': lab('application', 'application on the ISO'),
  'releases of applications': lab('application', 'app apply'),
  'rollback of applications': lab('application', 'app rollback'),
  'path MTU': lab('application', 'drops large packets'),
  forwarder: lab('application', 'kill -9'),
  'configuration rollouts': lab('application', 'config apply'),
  'image rollouts': lab('application', 'image rollout'),
  'replacement of a server': lab('application', 'replacement'),
  rekey: lab('application', 'rekey'),
  recover: lab('application', 'recover'),
  'backups and moves of volumes': lab('application', 'backups and moves of a database'),
  'trial restores': lab('application', 'trial restore'),
  backups: lab('small-site', 'the worker keeps the backups'),
  channels: lab('small-site', 'follows a channel'),
  'network boot': lab('small-site', 'serves its image to a new machine'),
  'recovery keys': lab('small-site', 'keeps the recovery key'),
  dashboard: lab('operating', 'the dashboard shows'),
  leave: lab('operating', 'a server leaves'),
  'admission and bans': lab('operating', 'joins by its fingerprint'),
  metrics: lab('observing', 'Prometheus scrapes them'),
  'alerts and the support bundle': lab('observing', 'fires alerts'),
  events: lab('observing', 'the events tell'),
  'audit log': lab('observing', 'is in the audit log'),
  restore: lab('disasters', 'is restored on new machines'),
  heal: lab('disasters', 'until it is healed'),
  'NAT, relays and `muster connect`': lab('two-places', 'the commands of the page make one cluster'),
  witness: lab('witness', 'lose nothing when the leader of etcd dies'),
  clocks: lab('clocks', 'after 400 days off'),
  'virtual IP': lab('api-address', 'one address of the API moves'),
  'mixed versions, vouchers and token rotation': lab('releases', 'keeps its voucher'),
  'commands over ssh': lab('far', 'leaves no key behind'),
  IPv6: lab('dual-stack', 'on a link with IPv6 only'),
  'client library': lab('client', 'operates a cluster'),
  'lab without root': lab('rootless', 'of an ordinary user'),
  'installation, upgrade and fallback': ['test/vm/life.vm.ts', 'from the ISO to a bad image'],
  firewall: ['test/adapters/k3s/firewall-rules.system.ts', 'are closed by default'],
  'port mapping': ['test/lab/port-mapping.system.ts', 'opens, renews and closes ports'],
  'public DHT': ['test/lab/public-dht.system.ts', 'finds the own network'],
  'data disks': ['test/os/boot/data-disks.system.ts', 'is found again by its UUID'],
  'disk encryption': ['test/os/secure/install.system.ts', 'is decrypted by cryptsetup'],
  'Secure Boot': ['test/os/secure/upgrade.system.ts', 'replaces the keys'],
}

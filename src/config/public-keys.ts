import { schemaAt } from './json-schema.ts'

// The values of a configuration that are known to be public. Any other may be a secret: a command, a URL, a flag of k3s.

const below = (parent: string, keys: string): readonly string[] =>
  keys.split(/\s+/).map((key) => `${parent}.${key}`)

const ofUser = 'name gecos homedir groups primary_group shell ssh_authorized_keys sudo uid'
const ofFile = 'path permissions owner group owner_string ownerstring'
const ofDisk = 'min_size max_size model serial path'

/** Names, addresses, paths, sizes and times. `*` is any one key, and the positions in lists are left out. */
const publicTexts: readonly (readonly string[])[] = [
  ...'name hostname location labels.* match.* fqdn timezone locale ssh_authorized_keys wifi.ssid wifi.country arch'.split(
    ' ',
  ),
  ...below('users', ofUser),
  ...below('write_files', ofFile),
  ...below('kubevip', 'eip interface version'),
  ...below(
    'muster',
    `token_file bootstrap.voters bootstrap.delay bootstrap.until address address_interface mdns_name addresses.ipv4 peers zone
    discovery.dht_bootstrap discovery.relays listen.announce relay.rate transfer.rate metrics.listen timers.*
    lan.addresses lan.gateway lan.dns state_directory socket alerts.after alerts.heartbeat_interval`,
  ),
  ...below(
    'muster.k3s',
    `path external_ip evict_after api_address api_interface api_from routed_from version cluster_cidr service_cidr
    cluster_dns cluster_domain disable tls_san`,
  ),
  ...below(
    'muster.backup',
    'directory offsite_interval status_interval s3.endpoint s3.region s3.bucket s3.prefix',
  ),
  ...below(
    'install',
    `device bind_mounts ephemeral_mounts encrypted_partitions partitions.*.fs partitions.*.size data_disks.name
    data_disks.mount`,
  ),
  ...below('install.disk', ofDisk),
  ...below('install.data_disks.disk', ofDisk),
  ...below(
    'stages.*',
    `name only_os only_os_version only_arch only_service_manager if_files.* node after after.name authorized_keys.*
    hostname dns.* sysctl.* modules environment_file systemctl.enable systemctl.disable systemctl.start systemctl.mask
    systemctl.overrides.service systemctl.overrides.name`,
  ),
  ...below('stages.*.users.*', ofUser),
  ...['files', 'downloads', 'directories'].flatMap((key) => below(`stages.*.${key}`, ofFile)),
].map((key) => key.split('.'))

/** A URL may be a secret as a whole, such as that of a file with SSH keys. That of a server has no path. */
const urlWithPath = /:\/\/[^/\s]*\/\S/

export function isPublicValue(path: readonly (string | number)[], value: unknown): boolean {
  if (value === null || typeof value === 'boolean') return true
  if (path[0] === 'machines' && path.length > 2) return isPublicValue(path.slice(2), value)
  const keys = path.filter((step) => typeof step === 'string')
  const isListed = publicTexts.some(
    (listed) => listed.length === keys.length && listed.every((key, at) => key === '*' || key === keys[at]),
  )
  if (isListed) return !urlWithPath.test(String(value))
  const { anyOf = [], ...own } = schemaAt(path) ?? {}
  const isCount = own.type === 'integer' && typeof value === 'number'
  return isCount || [own, ...anyOf].some((form) => (form.enum ?? [form.const]).includes(value))
}

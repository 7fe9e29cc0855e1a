/** The files of the NoCloud volume that Proxmox makes for a machine with a static address in a /24. */
export function proxmoxSeed(
  name: string,
  mac: string,
  address: string,
  gateway: string,
  dns: string,
): Record<string, string> {
  return {
    'user-data': `#cloud-config
hostname: ${name}
manage_etc_hosts: true
fqdn: ${name}.example.com
chpasswd:
  expire: False
users:
  - default
package_upgrade: true
`,
    'meta-data': `instance-id: ${mac.replaceAll(':', '').padEnd(40, '0')}\n`,
    'vendor-data': '',
    'network-config': `version: 1
config:
    - type: physical
      name: eth0
      mac_address: '${mac}'
      subnets:
      - type: static
        address: '${address}'
        netmask: '255.255.255.0'
        gateway: '${gateway}'
    - type: nameserver
      address:
      - '${dns}'
      search:
      - 'example.com'
`,
  }
}

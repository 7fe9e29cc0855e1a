"""Answers as cloud-init would. Reads a list of [question, input] as JSON, and prints the list of answers."""
import base64
import json
import sys
import tempfile

import yaml
from cloudinit import handlers, helpers, user_data
from cloudinit.handlers.cloud_config import CloudConfigPartHandler
from cloudinit.handlers.jinja_template import render_jinja_payload
from cloudinit.net import netplan, network_state
from cloudinit.sources.helpers import openstack


def version1(config):
    renderer = netplan.Renderer({"features": ["dhcp-use-domains", "ipv6-mtu"]})
    return renderer._render_content(network_state.parse_net_config_data(config))


def network_data(data):
    cards = {link["ethernet_mac_address"]: link["name"] for link in data["links"] if link["type"] == "phy"}
    return version1(openstack.convert_net_json(data, known_macs=cards))


def cloud_config(encoded):
    with tempfile.TemporaryDirectory() as directory:
        paths = helpers.Paths({"cloud_dir": directory, "run_dir": directory})
        handler = CloudConfigPartHandler(paths)
        handler.cloud_buf = {}

        def merge(_data, _name, payload, headers):
            if headers["Content-Type"] == "text/cloud-config":
                handler._merge_part(payload, headers)

        handlers.walk(user_data.UserDataProcessor(paths).process(base64.b64decode(encoded)), merge, None)
        return handler.cloud_buf


def template(given):
    return yaml.safe_load(render_jinja_payload(given["text"], "user-data", given["data"]))


questions = {each.__name__: each for each in (version1, network_data, cloud_config, template)}
json.dump([questions[name](given) for name, given in json.load(sys.stdin)], sys.stdout)

import subprocess

from .harness import ROOT


def test_check():
    subprocess.run([ROOT + "/scripts/check"], check=True)

import subprocess

from ..harness import ROOT


def test_check():
    subprocess.run([ROOT + "/scripts/check"], check=True)


def test_site():
    """Runs `mkdocs build --strict`."""
    subprocess.run([ROOT + "/scripts/docs"], check=True)

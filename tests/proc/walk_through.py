"""Runs the commands in a section of the documentation, and compares their output with the document.

All ```sh blocks run in one bash session. A block must succeed and print the ```text block that follows it, or nothing if
there is none. Before an ```error block it must fail and print that block. In the expected output, `...` matches any text
within a line, or any number of lines if it stands alone. The only change to the commands is that 127.0.0.x becomes a
loopback subnet that no other test uses."""
import contextlib
import os
import re
import signal
import subprocess

from fixture import BUILD, SOURCE, ClusterCase, spawn

TIMEOUT = 300  # seconds; only a failing test waits this long


def read_steps(document, title, subnet):
    """Returns (commands, kind of the expected output, expected output) for each ```sh block."""
    with open(f"{SOURCE}/{document}", encoding="utf-8") as file:
        section = re.search(rf"^## {title}\n(.*?)(?:^## |\Z)", file.read(), re.M | re.S)[1]
    block = r"((?:(?!```).*\n)*)```\n"
    return re.findall(rf"^```sh\n{block}(?:```(text|error)\n{block})?", section.replace("127.0.0.", subnet + "."), re.M)


def normalize(text):
    """Removes empty lines and the padding of columns."""
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def matches(expected, output):
    pattern = "".join(r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + "\n"
                      for line in normalize(expected))
    return re.fullmatch(pattern, "".join(line + "\n" for line in normalize(output)))


class WalkThrough(ClusterCase):
    def run_script(self, script):
        directory = self.cluster.directory
        environment = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", "LD_LIBRARY_PATH": BUILD,
                       "HOME": directory, "XDG_CONFIG_HOME": directory + "/config", "no_proxy": "*"}
        with spawn(["bash", "-c", script], cwd=directory, env=environment, start_new_session=True) as session:
            with contextlib.suppress(subprocess.TimeoutExpired):
                session.wait(TIMEOUT)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(session.pid, signal.SIGKILL)

    def run_section(self, document, title, block_count_min):
        """Runs the section with the heading "## TITLE", in the directory of `self.cluster`."""
        self.run_sections([(document, title)], block_count_min)

    def run_sections(self, sections, block_count_min):
        """Runs several sections, given as (document, title), in one bash session."""
        directory = self.cluster.directory
        steps = [step for document, title in sections for step in read_steps(document, title, self.cluster.subnet)]
        self.assertGreaterEqual(len(steps), block_count_min)
        self.run_script("".join(f"{{\n{commands}}} >{directory}/{i}.out 2>&1\necho $? >{directory}/{i}.status\n"
                                for i, (commands, _, _) in enumerate(steps)))
        for i, (commands, kind, expected) in enumerate(steps):
            with open(f"{directory}/{i}.out", encoding="utf-8") as file:
                output = file.read()
            story = f"\n{commands}--- printed:\n{output}--- expected:\n{expected}"
            self.assertTrue(os.path.exists(f"{directory}/{i}.status"), "the commands did not finish:" + story)
            with self.subTest(block=i + 1), open(f"{directory}/{i}.status") as status:
                self.assertEqual(int(status.read()) != 0, kind == "error", "wrong exit status:" + story)
                self.assertTrue(matches(expected, output), story)

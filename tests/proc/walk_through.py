"""Runs the commands in a section of the documentation, and compares their output with the document.

All ```sh blocks run in one bash session. A block must succeed and print the ```text block that follows it, or nothing if
there is none. Before an ```error block it must fail and print that block. In the expected output, `...` matches any text
within a line, or any number of lines if it stands alone. The only change to the commands is that 127.0.0.x becomes a
loopback subnet that no other test uses."""
import contextlib
import itertools
import os
import re
import select
import signal
import subprocess

from fixture import BUILD, SOURCE, ClusterCase, reserve_slot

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


class Session:
    """A bash session in `directory`. The end of the `with` statement kills it and every process that it has started."""

    def __init__(self, directory):
        self.output_paths = (f"{directory}/{number}.out" for number in itertools.count())
        environment = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", "LD_LIBRARY_PATH": BUILD,
                       "HOME": directory, "XDG_CONFIG_HOME": directory + "/config", "no_proxy": "*"}
        self.process = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, cwd=directory,
                                        env=environment, start_new_session=True, pass_fds=[reserve_slot()[1]])

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        with self.process, contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def run(self, commands, kind="text", expected="..."):
        """Runs one step of read_steps, checks its exit status and its output, and returns the output."""
        path = next(self.output_paths)
        self.process.stdin.write(f"{{\n{commands}\n}} </dev/null >{path} 2>&1\necho $?\n".encode())
        status = select.select([self.process.stdout], [], [], TIMEOUT)[0] and self.process.stdout.readline()

        with open(path, encoding="utf-8") as file:
            output = file.read()
        story = f"\n{commands}--- printed:\n{output}--- expected:\n{expected}"
        assert status, "the commands did not finish:" + story
        assert (int(status) != 0) == (kind == "error"), "wrong exit status:" + story
        assert matches(expected, output), story
        return output


class WalkThrough(ClusterCase):
    def run_section(self, document, title, block_count_min):
        """Runs the section with the heading "## TITLE", in the directory of `self.cluster`."""
        self.run_sections([(document, title)], block_count_min)

    def run_sections(self, sections, block_count_min):
        """Runs several sections, given as (document, title), in one bash session."""
        steps = [step for document, title in sections for step in read_steps(document, title, self.cluster.subnet)]
        self.assertGreaterEqual(len(steps), block_count_min)
        with Session(self.cluster.directory) as session:
            for step in steps:
                session.run(*step)

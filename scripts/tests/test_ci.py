"""`.ci/run` skips a step only if the step passed with exactly the same inputs. Make targets here only print their names."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path
from unittest import mock

from checkout import SCRIPTS, Checkout

sys.path.append(str(SCRIPTS))
from step_inputs import read_inputs

CI = SCRIPTS.parent / ".ci"
SLOW_STEPS = set(tomllib.loads((CI / "inputs.toml").read_text())["steps"])
ALWAYS = {"setup", "backends", "lint", "test-programs", "test", "test-backends", "demo"}
FULL = (
    ALWAYS
    | SLOW_STEPS
    | {"clean", "upgrade-check"}
    | {f"chaos-{part}" for part in ["long", "gateway", "parking", "worker", "simulation"]}
)
TARGETS = " ".join(FULL)
MAKEFILE = f"""
.PHONY: {TARGETS}
{TARGETS}:
\t@echo "ran $@"; if [ -f hooks/$@ ]; then sh hooks/$@; fi
clean-cache:
\t@rm -rf "$$XDG_CACHE_HOME/hookgate-build"
"""
INPUTS = "".join(f"steps.{step} = {['terraform'] if step == 'infra-check' else []}\n" for step in SLOW_STEPS)
INPUTS += """
groups.common.paths = ["common"]
groups.terraform = { paths = ["infra"], except = ["*.md"], versions = ["cat tool-version"] }
"""


def clone(top):
    files = {".ci/inputs.toml": INPUTS, "Makefile": MAKEFILE, "infra/a.tf": "a", "infra/b.tf": "b", "tool-version": "1"}
    checkout = Checkout(top / "clone", top / "cache", files | {"common": ""})
    shutil.copy(CI / "run", checkout.root / ".ci")
    checkout.run("sh", "-c", "git init --quiet && git add .")
    return checkout


class Skipping(unittest.TestCase):
    """Each test starts with a new clone, and with the records of a run that passed in another."""

    @classmethod
    def setUpClass(cls):
        cls.first = clone(Path(cls.enterClassContext(tempfile.TemporaryDirectory())))
        cls.first_output = cls.first.run(".ci/run")

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.checkout = clone(self.top)
        shutil.copytree(self.first.cache, self.checkout.cache)

    def ci(self, *arguments, status=0):
        """Returns the steps that ran, in order."""
        self.printed = self.checkout.run(".ci/run", *arguments, status=status)
        return re.findall(r"^ran (\S+)$", self.printed, re.MULTILINE)

    def check(self):
        self.checkout.run("scripts/step_inputs.py", "check", self.top)
        return (self.top / "infra-check.reason").read_text()

    def test_the_first_run_skips_nothing(self):
        self.assertEqual(set(re.findall(r"^ran (\S+)$", self.first_output, re.MULTILINE)), ALWAYS | SLOW_STEPS)

    def test_another_clone_skips_each_slow_step_and_says_why_until_full_runs_them_all(self):
        self.checkout.write("src/main.rs", "new")
        self.checkout.write("infra/README.md", "new")
        ran = self.ci()
        self.assertEqual((set(ran), ran[-1]), (ALWAYS, "demo"))
        for step in SLOW_STEPS:
            self.assertRegex(self.printed, rf"{step} +skipped: its \d+ inputs are unchanged since it passed at ")
        self.assertEqual(set(self.ci("full")), FULL - {"test-programs"})
        self.assertIn("skipped: ", self.check())

    def test_the_jobs_of_the_workflow_run_each_step_of_full_once(self):
        workflow = (SCRIPTS.parent / ".github/workflows/ci.yml").read_text()
        parts = re.search(r"'\[(\"lint\".*?)\]'", workflow)[1].replace('"', "").split(", ")
        ran = [step for part in parts for step in self.ci("full", part) if step not in ["setup", "backends"]]
        self.assertEqual(sorted(ran), sorted(FULL - {"setup", "backends", "clean", "test-programs"}))

    def test_an_unknown_part_runs_nothing_and_lists_the_parts(self):
        self.assertEqual(self.ci("full", "lint", "tests", status=2), [])
        self.assertIn("chaos-gateway", self.printed)

    def test_every_kind_of_change_is_found_and_named(self):
        for change, named in [
            ("echo more >>infra/a.tf", "infra/a.tf"),
            ("chmod +x infra/a.tf", "infra/a.tf"),
            ("touch 'infra/new ü.tf'", "infra/new ü.tf"),
            ("mv infra/a.tf infra/moved.tf", "infra/a.tf and 1 more"),
            ("rm infra/b.tf", "infra/b.tf"),
            ("echo 2 >tool-version", "`cat tool-version`"),
        ]:
            self.checkout.run("sh", "-c", change)
            self.assertEqual(self.check(), f"running: {named} changed since it passed")
            self.checkout.run("scripts/step_inputs.py", "record", "infra-check", self.top)

    def test_a_failure_in_the_foreground_or_background_fails_the_run_and_is_not_recorded(self):
        for step in ["infra-check", "deny"]:
            self.checkout.write("common", step)
            self.checkout.run("rm", "-rf", "hooks")
            self.checkout.write(f"hooks/{step}", "exit 3")
            for _ in range(2):
                self.assertNotIn("demo", self.ci(status=1))
                self.assertIn(f"failed: make {step}", self.printed)

    def test_a_pass_is_not_recorded_if_an_input_changed_during_the_step(self):
        self.checkout.write("infra/a.tf", "broken")
        self.checkout.write("hooks/infra-check", "printf fixed >infra/a.tf")
        self.assertIn("infra-check", self.ci())
        self.checkout.write("infra/a.tf", "broken")
        self.assertIn("running: ", self.check())

    def test_a_pass_is_not_recorded_for_an_edit_that_came_after_the_build(self):
        self.checkout.write("common", "changed")
        self.checkout.write("hooks/languages", "echo edited >>common")
        self.assertIn("story", self.ci())
        self.checkout.run("rm", "-r", "hooks")
        self.assertIn("story", self.ci())

    def test_an_edit_of_the_makefile_runs_only_the_steps_whose_commands_changed(self):
        self.checkout.write("Makefile", f"{MAKEFILE}story: more\nmore:\n\t@true\n")
        self.assertEqual(set(self.ci()), ALWAYS | {"story"})

    def test_the_summary_has_the_budgets_and_the_ten_slowest_tests_of_all_levels(self):
        for level, first in [("test", 1), ("test-backends", 2)]:
            self.checkout.write(f"hooks/{level}", f'seq -f "%g s  name" {first} 2 12 >>"$TEST_DURATIONS"')
        self.ci()
        self.assertEqual(re.findall(r"(\d+) s  name", self.printed), [str(n) for n in range(12, 2, -1)])
        for name, budget in [("test", 5), ("test-backends", 10), ("passed in", 25)]:
            self.assertRegex(self.printed, rf"{name} +\d+ min \d+ s \(budget: {budget} min\)")

    def test_a_damaged_record_counts_as_none(self):
        (self.top / "cache/hookgate-build/passed/infra-check.json").write_text('{"passed_at')
        self.assertEqual(self.check(), "running: no earlier pass is recorded")

    def test_a_path_that_matches_nothing_fails_the_run(self):
        self.checkout.run("git", "mv", "infra", "deploy")
        self.ci(status=1)
        self.assertIn("no file matches infra", self.printed)


class InputsOfThisProject(unittest.TestCase):
    def test_a_file_is_an_input_of_the_steps_that_can_find_a_fault_in_it(self):
        # An empty repository, so that this also works in a source archive.
        git = {"GIT_DIR": self.enterContext(tempfile.TemporaryDirectory()), "GIT_WORK_TREE": str(SCRIPTS.parent)}
        self.enterContext(mock.patch.dict(os.environ, git))
        subprocess.run(["git", "init", "--quiet"], check=True)
        inputs = {step: read_inputs(step) for step in SLOW_STEPS}
        packaging = {"infra-image", "package-check"}
        levels = {"test-console", "test-freshness"}
        for file, expected in {
            ".github/workflows/ci.yml": {"lint-workflows"},
            "Cargo.lock": packaging | {"deny", "install-check", "languages", "lint-docs"} | levels,
            "Makefile": {"test-scripts"},
            "crates/manage/console/src/form.rs": {"test-console"},
            "crates/deliver/destinations/src/merge/statements.rs": {"test-warehouses"},
            "crates/plugin/host/src/transform/call.rs": {"languages", "test-console"},
            "crates/app/config-file/src/worker/preview.rs": {"test-console"},
            "crates/freshness/src/position.rs": {"test-freshness"},
            "tests/levels.txt": levels,
            "crates/deliver/engine/src/queue.rs": set(),
            "crates/deliver/consumer/src/lib.rs": {"lint-docs"},
            "docs/operations/runbook.md": {"docs", "infra-e2e"},
            "docs/reference/configuration.md": packaging | {"demo-fleet", "docs", "infra-e2e", "infra-helm", "story"},
            "crates/plugin/providers/build.rs": {"install-check"},
            "crates/storage/embedded/src/storage/log.rs": {"lint-logs"},
            "gateway/src/lib.rs": {"lint-docs"},
            "infra/helm/hookgate/values.yaml": {"infra-check", "infra-helm"},
            "infra/modules/queue/main.tf": {"infra-check", "infra-e2e", "infra-plans"},
            "plugins/github/manifest.json": set(),
            "tests/tests/e2e/main.rs": set(),
            "wit/provider.wit": {"languages", "lint-bindings"},
        }.items():
            self.assertEqual({step for step in SLOW_STEPS if file in inputs[step]}, expected, file)

"""Imports the modules in which an application declares its queues, tasks and schedules."""

import importlib
import types


def import_declarations(name: str) -> types.ModuleType:
    """Also resolves the module's lazy imports (PEP 810), because each may be a queue or declare tasks."""
    module = importlib.import_module(name)
    for variable, value in list(vars(module).items()):
        if type(value) is not types.LazyImportType:  # isinstance() would evaluate the lazy objects of frameworks
            continue
        try:
            getattr(module, variable)
        except Exception as error:
            subject = f'the lazy import "{variable}" of module "{name}"'
            advice = "If it declares no queue or task, move it into the function that needs it"
            raise ImportError(f"{subject} failed: {error}. {advice}") from error
    return module

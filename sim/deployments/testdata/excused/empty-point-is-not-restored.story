# A restore point without streams cannot be restored.

backup hub
rebuild hub

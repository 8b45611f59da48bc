# A rebuild from an empty restore point ends the streams that were created later, so the next restore point is empty too.

backup hub
send a.x
rebuild hub
backup hub
rebuild hub

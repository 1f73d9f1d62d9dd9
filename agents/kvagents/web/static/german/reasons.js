// The German forms of texts that the server has filled in already. A `{reason}` is such a text itself.

export default {
  // Qualities
  "no reading for more than {seconds} s": "seit über {seconds} s kein Messwert",
  "the agent {agent} has stopped reporting": "der Agent {agent} meldet sich nicht mehr",
  "the agent {agent} is not running": "der Agent {agent} läuft nicht",
  "the agent {agent} is starting": "der Agent {agent} startet",
  "the agent {agent} no longer provides it": "der Agent {agent} liefert den Wert nicht mehr",
  "the status of the agent {agent} cannot be read": "der Status des Agenten {agent} ist nicht lesbar",
  "the agent {agent} has errors that cannot be read": "der Agent {agent} hat Fehler, die nicht lesbar sind",
  "the agent {agent} is too old to report outcomes": "der Agent {agent} ist zu alt, um Ergebnisse zu melden",
  "the agent {agent} has not answered yet": "der Agent {agent} hat noch nicht geantwortet",
  "it is disabled in the agent {agent}": "im Agenten {agent} deaktiviert",
  "nothing was switched: {path} is disabled in the agent {agent}":
    "Nichts wurde geschaltet: {path} ist im Agenten {agent} deaktiviert",
  "the agent {agent} has not answered in time; nothing will be sent any more":
    "der Agent {agent} hat nicht rechtzeitig geantwortet; es wird nichts mehr gesendet",
  // Rights
  "You may not give this answer.": "Keine Berechtigung für diese Antwort.",
  "you may not write {path}, which also sets {name}": "{path} schaltet auch {name}, und dafür fehlt die Berechtigung",
  "you may not {reason}": "Nicht erlaubt: {reason}",
  "you may not write {path}": "Keine Berechtigung, {path} zu ändern",
  "you may not read {path}": "Keine Berechtigung, {path} zu lesen",
  "you may not use {name}, which is for adults only": "{name} ist nur für Erwachsene",
  "you may not open {name}, which is an entrance":
    "Keine Berechtigung, {name} zu öffnen, denn das ist ein Zugang zum Haus",
  "you may not write {path}, which also acts on devices that are not for guests":
    "{path} wirkt auch auf Geräte, die nicht für Gäste sind",
  "you may not do this; only an operator may": "Das darf nur ein Admin",
  "{reason}; an admin can": "{reason}. Ein Admin darf das",
  "{reason}; an adult can": "{reason}. Ein Erwachsener darf das",
  "{reason}; the family can": "{reason}. Die Familie darf das",
  "change the setting {path}": "die Einstellung {path} ändern",
  "overwrite the reading {path}": "den Messwert {path} überschreiben",
  "delete a helper that a rule reads": "einen Helfer löschen, den eine Regel liest",
  "rename or describe {path}": "{path} umbenennen oder beschreiben",
  "declare that {path} is not an entrance": "festlegen, dass {path} kein Zugang zum Haus ist",
  "declare that {path} is not for adults only": "festlegen, dass {path} nicht nur für Erwachsene ist",
  "declare that {path} is not a setting": "festlegen, dass {path} keine Einstellung ist",
  "change the contacts or the travel time of {path}": "die Kontakte oder die Laufzeit von {path} ändern",
  "change who may use {path}, or whether it asks first": "ändern, wer {path} bedienen darf oder ob nachgefragt wird",
  "take this device out of {room}, where a rule looks for it": "dieses Gerät aus {room} nehmen, wo eine Regel es sucht",
  "rename {name}, which a rule finds by that name": "{name} umbenennen, denn eine Regel findet es an diesem Namen",
  "rename or move {name}, which safety rules may rely on":
    "{name} umbenennen oder verschieben, denn Sicherheitsregeln können davon abhängen",
  "hold or release a device": "ein Gerät halten oder freigeben",
  "change {name} while the rule {rule} is active": "{name} ändern, solange die Regel {rule} aktiv ist",
  "{name} is not a name: use letters, digits, spaces and '-', with a letter or digit first":
    "{name} geht nicht als Name. Erlaubt sind Buchstaben, Ziffern, Leerzeichen und '-', am Anfang ein Buchstabe oder eine Ziffer",
  "the name must not contain a dot": "der Name darf keinen Punkt enthalten",
  "change what {path} means": "ändern, was {path} bedeutet",
  "too many logins from this address; try again in a moment":
    "Zu viele Anmeldungen von dieser Adresse. Bitte gleich noch einmal versuchen",
  "kv web cannot reach its node": "kv web erreicht seinen Knoten nicht",
  // Values that do not fit
  "expected at least {limit}, not {value}": "Erlaubt ist mindestens {limit}, nicht {value}",
  "expected at most {limit}, not {value}": "Erlaubt ist höchstens {limit}, nicht {value}",
  "expected steps of {step}, not {value}": "Erlaubt sind Schritte von {step}, nicht {value}",
  "expected steps of {step} from {start}, not {value}": "Erlaubt sind Schritte von {step} ab {start}, nicht {value}",
  "expected one of {options}, not {value}": "Erlaubt ist eines von {options}, nicht {value}",
  "expected a number, not {value}": "Erwartet wird eine Zahl, nicht {value}",
  "expected a number in {unit}, not {value}": "Erwartet wird eine Zahl in {unit}, nicht {value}",
  "{path} is a reading of {agent}, which takes no commands for it":
    "{path} ist ein Messwert von {agent} und lässt sich nicht stellen",
  "{path} is an action, which cannot be held": "{path} ist eine Aktion und lässt sich nicht halten",
  "{name} cannot follow a week": "{name} kann keinem Wochenplan folgen",
  "{name} cannot be switched by a remote": "{name} lässt sich nicht mit einer Fernbedienung schalten",
  "{name} has no keys": "{name} hat keine Tasten",
  "{remote} controls {lamp} already": "{remote} steuert {lamp} bereits",
  "a scene saves how the lamps, fans and blinds in {room} are set, but none has reported its state; switch one on and try again":
    "Eine Szene speichert die Lampen, Ventilatoren und Rollläden in {room}, aber kein Gerät hat seinen Zustand gemeldet. Eines einschalten und erneut versuchen",
  "the rule is empty": "Die Regel ist leer",
  // Commands that were not carried out
  "the safety rule {rule} holds it": "die Sicherheitsregel {rule} hält es fest",
  "it is held by {who}": "{who} hält es fest",
  "it is held by hand": "es wird von Hand gehalten",
  "it was changed at the device": "es wurde am Gerät geändert",
  "a command by {who} has replaced it": "{who} hat einen neueren Befehl gegeben",
  "a later command had replaced it": "ein späterer Befehl hatte ihn ersetzt",
  "held members were left out": "gehaltene Geräte wurden ausgelassen",
  "the device does not confirm {value}": "das Gerät bestätigt {value} nicht",
  "the device has not reported its new state": "das Gerät hat seinen neuen Zustand nicht gemeldet",
  "the device may take a while": "das Gerät kann eine Weile brauchen",
  "the output has taken its fail-safe value": "der Ausgang hat seinen sicheren Wert angenommen",
  "the command could not be carried out within {seconds} s":
    "der Befehl ließ sich nicht innerhalb von {seconds} s ausführen",
  "send it again": "bitte noch einmal senden",
  "the door is still opening, and a pulse would stop it": "das Tor öffnet noch, und ein Impuls würde es anhalten",
  "the door is still closing, and a pulse would stop it": "das Tor schließt noch, und ein Impuls würde es anhalten",
  "the door has stopped half way, and might go either way":
    "das Tor steht auf halbem Weg und könnte in beide Richtungen fahren",
  "use its own button": "bitte seinen eigenen Taster benutzen",
  "the door's state is unknown, because {reason}": "der Zustand des Tors ist unbekannt: {reason}",
  "its contact has not been read yet": "sein Kontakt wurde noch nicht gelesen",
  "the field is empty": "Das Feld ist leer",
  "expected JSON, not {value}": "Erwartet wird JSON, nicht {value}",
  "expected {yes} or {no}, not {value}": "Erlaubt ist {yes} oder {no}, nicht {value}",
  "expected a time of day such as 06:30, not {value}": "Erwartet wird eine Uhrzeit wie 06:30, nicht {value}",
  "{name} follows a week already; change that one, or switch on or delete its rule":
    "{name} folgt schon einem Wochenplan. Diesen ändern, oder seine Regel einschalten oder löschen",
  "the agent {agent} does not answer": "Der Agent {agent} antwortet nicht",
  "this agent does not know the call {value}": "Dieser Agent ist zu alt für {value}",
  "the inv agent is not running; start it with: {command}":
    "Der Agent inv läuft nicht. So wird er gestartet: {command}",
  "{path} exists already, and is not a person of the inv agent: choose another name":
    "{path} gibt es schon, und es ist keine Person. Bitte einen anderen Namen wählen",
  "only operators may do this": "Das darf nur ein Admin",
  "this is your last login; invite another of your devices first":
    "Das ist die letzte eigene Anmeldung. Zuerst ein weiteres eigenes Gerät einladen",
  "{name} is the name of a group; choose another name":
    "{name} ist der Name einer Gruppe. Bitte einen anderen Namen wählen",
  "{name} is the name of a host; choose another name":
    "{name} ist der Name eines Rechners. Bitte einen anderen Namen wählen",
  "{name} is the account of a gateway, an agent or another program; choose another name":
    "{name} ist das Konto eines Programms. Bitte einen anderen Namen wählen",
  "there is a user {name} already; invite them by that spelling, or choose another name":
    "{name} gibt es schon. Diese Schreibweise benutzen, oder einen anderen Namen wählen",
  "the visit of {name} has ended; give it rooms and a new end":
    "Der Besuch von {name} ist vorbei. Bitte Räume und ein neues Ende angeben",
  "the end of the visit has passed": "Das Ende des Besuchs ist schon vorbei",
  "{name} had no rights left, so the earlier links no longer work":
    "{name} hatte keine Rechte mehr, daher gelten die früheren Links nicht mehr",
  "the channel has not started; the inbox may say why":
    "Der Kanal ist nicht gestartet. Der Grund steht vielleicht unter Meldungen",
  "the server was not responding, so this was not carried out; try again":
    "Der Server hat nicht geantwortet, daher wurde nichts ausgeführt. Bitte noch einmal versuchen",
  "more than {count} writes a second; a batch counts as one":
    "Mehr als {count} Änderungen in einer Sekunde. Bitte gleich noch einmal versuchen",
  "its configuration has a mistake": "seine Konfiguration hat einen Fehler",
  "waiting for the device after a takeover; its last value still counts":
    "nach einer Übernahme steht das Gerät noch aus; sein letzter Wert gilt weiter",
  "the device reports something that is not a valid value": "das Gerät meldet keinen gültigen Wert",
  "the device says that the value is not available": "das Gerät meldet, dass der Wert nicht verfügbar ist",
  "{who} chose otherwise": "{who} hat anders entschieden",
  "{who} has set another part of the device against it": "{who} hat einen anderen Teil des Geräts dagegen gestellt",
  "the guard of {who} keeps it at {value}": "{who} hält es zum Schutz auf {value}",
  "it was withdrawn before the device had answered": "der Befehl wurde zurückgezogen, bevor das Gerät geantwortet hat",
  "its rule has ended": "seine Regel ist zu Ende",
  "its host had lost the lead": "sein Rechner hatte die Führung verloren",
  "this is a trial, so nothing was sent; see kv trial report":
    "das ist ein Probelauf, daher wurde nichts gesendet; siehe kv trial report",
  "an action cannot be held": "eine Aktion lässt sich nicht halten",
  "the device does not take {value}, as the rule {rule} demands":
    "das Gerät nimmt {value} nicht an, obwohl die Regel {rule} es verlangt",
  "{name} is too long for a name, which has up to {count} characters and {bytes} bytes":
    "{name} ist zu lang. Ein Name hat bis zu {count} Zeichen und {bytes} Bytes",
  "expected a URL that starts with https:// or http://":
    "Erwartet wird eine Adresse, die mit https:// oder http:// beginnt",
};
